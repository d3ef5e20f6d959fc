import ArgumentParser
import CeleryWorker
import ChardCrypto
import Foundation

/// `chard encryption`: the key file, and the rotation of its keys.
struct EncryptionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "encryption",
        abstract: "Manage the keys for encryption at rest.",
        discussion: """
            To rotate a key, run add-key, copy the file to every machine, run activate, and copy the file again. \
            Later, run reencrypt, and retire the old key. Running programs reload the file automatically.

            EXAMPLES:
              chard encryption add-key --key-file chard.keys
              chard encryption list --key-file chard.keys
            """,
        subcommands: [AddKey.self, List.self, Activate.self, EncryptionReencrypt.self, EncryptionRetire.self]
    )

    /// `chard encryption add-key`: generates a key.
    struct AddKey: EncryptionSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "add-key",
            abstract: "Add a random key to the key file, and print its ID.",
            discussion:
                "The first key creates the file and is active. A later key only decrypts until you activate it."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var file: KeyFileOption

        func run() async throws {
            let path = try path()
            var keys = FileManager.default.fileExists(atPath: path) ? try EncryptionKeyFile(path: path) : .init()
            let key = EncryptionKey.random()
            keys.add(key)
            try keys.write(to: path)

            print(key.id)
            let use = keys.keys.count == 1 ? "It is active." : "It only decrypts until you activate it."
            Confirmation.show("Added the key \(key.id) to \(path). \(use)")
        }
    }

    /// `chard encryption list`: shows which key is active.
    struct List: EncryptionSubcommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the IDs of the keys.")

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var file: KeyFileOption
        @OptionGroup var output: JSONOption

        func run() async throws {
            var table = TextTable("key", "use")
            for (index, key) in try EncryptionKeyFile(path: path()).keys.enumerated() {
                table.add(key.id, index == 0 ? "active" : "decrypts only")
            }
            output.show(table)
        }
    }

    /// `chard encryption activate`: chooses the key for new data.
    struct Activate: EncryptionSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "activate",
            abstract: "Encrypt new data with this key.",
            discussion: "Every program must already have the key in its file."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var file: KeyFileOption

        @Argument(help: "The key's ID.")
        var id: String

        func run() async throws {
            var keys = try keys(containing: id)
            keys.activate(id)
            try keys.write(to: path())
            print("key \(id) is active")
        }
    }
}

/// The option `--key-file`.
struct KeyFileOption: ParsableArguments {
    @Option(help: "The key file. Overrides encryption.key_file.")
    var keyFile: String?
}

/// A subcommand of `chard encryption`, which works on the key file.
protocol EncryptionSubcommand: AsyncParsableCommand {
    var settings: SettingsOptions { get }
    var file: KeyFileOption { get }
}

extension EncryptionSubcommand {
    /// Returns the key file's path from the option, the environment or the settings. The settings are read last,
    /// because they are invalid until the file exists.
    func path() throws -> String {
        if let path = file.keyFile { return path }
        if let path = ProcessInfo.processInfo.environment[ConfigKeys.Encryption.keyFileVariable], !path.isEmpty {
            return path
        }
        if let path = try settings.load().encryption.keyFile { return path }
        throw ValidationError("there is no key file; pass --key-file, or set encryption.key_file")
    }

    /// Reads the key file, and throws if it has no key with this ID.
    func keys(containing id: String) throws -> EncryptionKeyFile {
        let path = try path()
        let file = try EncryptionKeyFile(path: path)
        guard file.keys.contains(where: { $0.id == id }) else {
            // The argument is not repeated, because it may be the key itself.
            throw ValidationError(
                "\(path) has no key with this ID; its keys are \(file.keys.map(\.id).joined(separator: ", "))"
            )
        }
        return file
    }
}
