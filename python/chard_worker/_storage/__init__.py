"""What Python itself reads and writes in Redis: state, and without a Chard worker also steps and checkpoints."""
