// `import CeleryWorker` is all that a worker's program needs.
@_exported public import ChardBeat
@_exported public import ChardEngine
