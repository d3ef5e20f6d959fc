/// A command line, split at its command as Celery splits it.
package struct GlobalOptions {
    /// The global options that take the next word as their value.
    private static let optionsWithValue: Set = [
        "-A", "--app", "-b", "--broker", "--result-backend", "--loader", "--config", "--workdir", "--python",
        "--generate-completion-script",
    ]

    /// The options before the command.
    package let words: [String]
    /// The command and what follows it.
    package let rest: [String]

    package init(_ arguments: [String]) {
        var rest = arguments[...]
        while let word = rest.first, word.hasPrefix("-"), word != "--" {
            rest = rest.dropFirst(Self.optionsWithValue.contains(word) ? 2 : 1)
        }
        words = Array(arguments[..<rest.startIndex])
        self.rest = Array(rest)
    }

    package var command: String? { rest.first == "--" ? nil : rest.first }

    /// The value of `--python`.
    package var interpreter: String? { words.value(of: "--python") }

    /// Whether the options before the command include `-A`.
    package var namesApp: Bool { PythonCommandLine(words) != nil }

    /// The whole command line without Chard's own global option.
    package var forCelery: [String] {
        let kept = zip([""] + words, words).compactMap { previous, word -> String? in
            let isInterpreter = previous == "--python" || word.prefix { $0 != "=" } == "--python"
            return isInterpreter ? nil : word
        }
        return kept + rest
    }
}

extension [String] {
    /// The last value of a long option before `--`.
    func value(of option: String) -> String? { values(of: option).last }

    /// All values of a long option before `--`, in both forms: `--option value` and `--option=value`.
    func values(of option: String) -> [String] {
        zip([""] + self, prefix { $0 != "--" }).compactMap { previous, word in
            if previous == option { return word }
            guard word.hasPrefix(option + "=") else { return nil }
            return String(word.dropFirst(option.count + 1))
        }
    }
}
