# The stage between camera.c and sink.cc: it passes on the frames that show a bright spot.
import sys

import numpy
from petalith import Sender, Subscriber

with Subscriber("frames", history=16) as frames, \
        Sender("spots", references=True, ring_bytes=4096) as spots:
    for frame in frames.views():
        pixels = numpy.frombuffer(frame, "u1", offset=8)    # in the camera's memory
        if pixels.max() == 255 and not spots.forward(frame):
            print("detector: a frame was copied", file=sys.stderr)
