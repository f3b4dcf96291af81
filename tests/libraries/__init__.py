"""Tests the libraries of all languages against the reference deployment. See README.md."""
