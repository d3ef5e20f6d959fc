"""The test of combinations. `table` declares the values, `plan` combines them, `site` runs them, `rules` judges."""
