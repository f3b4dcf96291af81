"""Tests of `flotilla cluster prepare` and `flotilla cluster install`. They need the program flotilla in FLOTILLA_BIN."""
