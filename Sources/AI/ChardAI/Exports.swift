// `import ChardAI` is all that a worker's program needs.
@_exported public import CeleryWorker
