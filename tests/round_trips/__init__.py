"""Counts the round trips of requests on the reference deployment. docs/internals/requests.md has the counts."""
