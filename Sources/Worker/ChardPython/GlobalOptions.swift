/// A command line, split at its command as Celery splits it.
package struct GlobalOptions {
    private static let withValue: Set = [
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
            rest = rest.dropFirst(Self.withValue.contains(word) ? 2 : 1)
        }
        words = Array(arguments[..<rest.startIndex])
        self.rest = Array(rest)
    }

    package var command: String? { rest.first == "--" ? nil : rest.first }

    /// The value of `--python`.
    package var interpreter: String? { words.value(of: "--python") }

    package var namesApp: Bool { PythonCommandLine(words) != nil }

    /// The whole command line without Chard's own global option.
    package var forCelery: [String] {
        let kept = zip([""] + words, words).filter { $0 != "--python" && $1.prefix { $0 != "=" } != "--python" }
        return kept.map(\.1) + rest
    }
}

extension [String] {
    /// The last value of a long option before `--`.
    func value(of option: String) -> String? { values(of: option).last }

    func values(of option: String) -> [String] {
        zip([""] + self, prefix { $0 != "--" }).compactMap { previous, word in
            previous == option ? word : word.hasPrefix(option + "=") ? String(word.dropFirst(option.count + 1)) : nil
        }
    }
}
