// A program that starts processes defines them, too, and needs the words of tasks.
@_exported public import CeleryWorker
@_exported public import ChardDurableProcesses
