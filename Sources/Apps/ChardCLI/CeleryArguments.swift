import ArgumentParser

/// Handles command lines that are written as for `celery`.
enum CeleryArguments {
    /// Celery's global options that Chard's commands have too. Each takes a value.
    private static let leadingOptions = ["-b", "--broker", "--result-backend"]

    /// Moves Celery's global options from before the command to after it.
    ///
    /// - Throws: A usage error with a hint, if the command is misspelled.
    static func adapted(_ arguments: [String], commands: [String]) throws -> [String] {
        var rest = arguments[...]
        while let word = rest.first,
            let option = leadingOptions.first(where: { word == $0 || word.hasPrefix("\($0)=") })
        {
            // The value is the next word, unless it follows an equals sign.
            rest = rest.dropFirst(word == option ? 2 : 1)
        }

        guard let command = rest.first else { return arguments }
        if !commands.contains(command), !command.hasPrefix("-"), let hint = CeleryCommands.hint(command, commands) {
            throw ValidationError("unknown command \"\(command)\"; \(hint)")
        }

        var reordered = Array(rest)
        let optionsEnd = reordered.firstIndex(of: "--") ?? reordered.endIndex
        reordered.insert(contentsOf: arguments[..<rest.startIndex], at: optionsEnd)
        return reordered
    }
}
