import ArgumentParser
import CeleryWorker

/// ArgumentParser's help, rearranged: a command's own options come before the common ones, and its examples last.
struct HelpPage {
    private var command: any ParsableCommand.Type = Chard.self

    /// Returns nil unless the error is ArgumentParser's way of showing the help.
    init?(requestedBy error: any Error, arguments: some Collection<String>) {
        guard !(error is ExitCode), Chard.exitCode(for: error).isSuccess, !arguments.contains("--help-hidden"),
            Chard.message(for: error).hasPrefix("OVERVIEW:")
        else { return nil }

        for word in arguments {
            let subcommand = command.configuration.subcommands.first {
                $0._commandName == word || $0.configuration.aliases.contains(word)
            }
            if let subcommand { command = subcommand }
        }
    }

    /// The page as it is printed.
    var text: String {
        var sections = Self.sections(of: command)
        // `chard beat` takes the options of `chard beat run`.
        if let defaultSubcommand = command.configuration.defaultSubcommand {
            sections.removeAll(where: Self.listsOptions)
            sections += Self.sections(of: defaultSubcommand).filter(Self.listsOptions)
        }

        return
            sections
            .sorted { Self.rank($0) < Self.rank($1) }
            .map { Self.title($0) == "USAGE" ? usage($0) : $0 }
            .joined(separator: "\n\n")
    }

    /// Shortens the usage line. The optional options are listed below it anyway, and would make it several screens
    /// wide.
    private func usage(_ generated: String) -> String {
        guard command.configuration.usage == nil else { return generated }

        let name = generated.prefix { !"[<".contains($0) }.replacing(#/ --.*| $/#, with: "")
        let allArguments = generated.dropFirst(name.count)
        var arguments = allArguments.replacing(#/ (?:\[-[^\]]*\]|\[?<options>\]?)/#, with: "")

        // A command with options of its own also runs without a subcommand.
        let hasOptions = arguments != allArguments
        if command.configuration.defaultSubcommand != nil || hasOptions {
            arguments = arguments.replacing("<subcommand>", with: "[<subcommand>]")
        }
        return "\(name) [<options>]\(arguments)"
    }

    /// Splits ArgumentParser's help for a command at its blank lines.
    private static func sections(of command: any ParsableCommand.Type) -> [String] {
        Chard.helpMessage(for: command).split(separator: "\n\n").map { section in
            String(section.hasSuffix("\n") ? section.dropLast() : section)
        }
    }

    private static func title(_ section: String) -> String { String(section.prefix { $0 != ":" && $0 != "\n" }) }

    private static func listsOptions(_ section: String) -> Bool { title(section).contains("OPTIONS") }

    /// A section's position on the page. The sort is stable, so sections of one rank keep their order.
    private static func rank(_ section: String) -> Int {
        switch title(section) {
        case "USAGE": 1
        case "ARGUMENTS": 2
        case let title where title.hasSuffix("COMMANDS") || title.hasPrefix("  See "): 3
        case "OPTIONS": 4
        case DaemonOptions.title.uppercased(): 5
        case SettingsOptions.title.uppercased(): 6
        case "EXAMPLES": 7
        default: 0
        }
    }
}
