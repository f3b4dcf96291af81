"""Tests of the archive with each kind of object store."""
