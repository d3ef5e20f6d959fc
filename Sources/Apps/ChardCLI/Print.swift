import CeleryWorker
import Foundation

/// Takes the place of Swift's `print` in all commands, so that a task's data cannot send escape codes to a terminal.
/// A file or a pipe gets the text unchanged.
func print(_ text: String, terminator: String = "\n") {
    let isTerminal = isatty(STDOUT_FILENO) == 1
    Swift.print(isTerminal ? LogText.printable(text) : text, terminator: terminator)
}
