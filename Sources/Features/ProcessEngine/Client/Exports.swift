// A program that starts processes also defines them, and needs the task API.
@_exported public import CeleryWorker
@_exported public import ChardDurableProcesses
