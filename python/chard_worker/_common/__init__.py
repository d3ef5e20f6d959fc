"""Small parts that all layers use."""
