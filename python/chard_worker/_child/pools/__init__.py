"""The ways to run jobs: one at a time, on threads, on greenlets, or on an event loop."""
