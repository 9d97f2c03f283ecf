# Tests with rules of their own.
