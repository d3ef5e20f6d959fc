import Testing

@testable import ArgumentParser
@testable import ChardCLI

/// ArgumentParser's checks of the declarations, which the debug build leaves out of every start: scripts/debug-swiftc.
@Suite struct CommandTreeTests {
    private struct Ambiguous: ParsableCommand {
        @Option(name: .short) var queue: String
        @Flag(name: .short) var quiet = false
    }

    private func tree(of command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        [command] + command.configuration.subcommands.flatMap(tree)
    }

    @Test func everyCommandIsDeclaredCorrectly() throws {
        let commands = tree(of: Chard.self)
        #expect(commands.count > 50)
        for command in commands { try command._validate(parent: nil) }
    }

    /// ArgumentParser would derive the name from the type at every start, which is slow.
    @Test func everyCommandStatesItsName() {
        let unnamed = tree(of: Chard.self).filter { $0.configuration.commandName == nil }
        #expect(unnamed.map { "\($0)" } == [])
    }

    @Test func anOptionThatIsDeclaredTwiceIsFound() {
        #expect(throws: (any Error).self) { try Ambiguous._validate(parent: nil) }
    }
}
