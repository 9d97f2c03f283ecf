# Turns a page.html into strings of C, one a line.
s/[\\"]/\\&/g
s/.*/"&\\n",/
