import ArgumentParser
import CeleryWorker
import ChardCrypto

/// `chard encryption reencrypt`: moves stored values from older keys to the active one.
struct EncryptionReencrypt: EncryptionSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "reencrypt",
        abstract: "Encrypt stored data again with the active key.",
        discussion: """
            It changes the values in Redis and in the process database that an older key has encrypted, and is safe while \
            workers run. Messages in the broker, outbox rows and the monitor's history keep their key.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var file: KeyFileOption
    @OptionGroup var output: JSONOption

    @Flag(help: "Count the values without changing them.")
    var dryRun = false

    func run() async throws {
        let configuration = try settings.load().quiet
        let keys = try KeyRing.load(path())
        let before = try await scan(configuration, reencryptingWith: dryRun ? nil : keys)
        // A second scan verifies the outcome, as workers may have moved or copied values meanwhile.
        let after = dryRun ? before : try await scan(configuration, reencryptingWith: nil)

        var table = TextTable("store", "key", "found", "left")
        for use in Set(before.keys).union(after.keys).sorted() where use.keyID != keys.activeID {
            table.add(use.store, use.keyID, "\(before[use] ?? 0)", "\(after[use] ?? 0)")
        }
        output.show(table, orElse: "no stored value uses an older key")

        guard !dryRun, !table.isEmpty else { return }
        let remainingCount = after.filter { $0.key.keyID != keys.activeID }.values.reduce(0, +)
        output.confirm(
            "Re-encrypted with key \(keys.activeID). Values that still need an older key: \(remainingCount)."
        )
    }
}

/// `chard encryption retire`: removes a key that no stored value needs any more.
struct EncryptionRetire: EncryptionSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "retire",
        abstract: "Remove a key from the key file.",
        discussion: """
            It fails while Redis or the process database has values that need the key. It does not check the broker, \
            the outbox, audit entries, the monitor's history or backups. It therefore moves the key to a separate \
            file next to the key file, from which you can restore it.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var file: KeyFileOption

    @Argument(help: "The key's ID.")
    var id: String

    @Flag(help: "Do not check whether the key is still needed.")
    var force = false

    func run() async throws {
        guard try keys(containing: id).keys[0].id != id else {
            throw ValidationError("key \(id) is active; activate another key first")
        }
        if !force { try await checkKeyIsUnused() }

        var keys = try keys(containing: id)
        var retired = EncryptionKeyFile()
        for key in keys.keys where key.id == id { retired.add(key) }

        // The key is saved before it is removed, so that a crash cannot lose it.
        let retiredPath = "\(try path()).retired-\(id)"
        try retired.write(to: retiredPath)
        keys.remove(id)
        try keys.write(to: path())
        print("key \(id) is retired; delete \(retiredPath) when no delayed task, dead letter or backup needs it")
    }

    private func checkKeyIsUnused() async throws {
        let uses = try await scan(settings.load().quiet, reencryptingWith: nil).filter { $0.key.keyID == id }
        guard !uses.isEmpty else { return }

        let stores = uses.sorted { $0.key < $1.key }.map { use, count in "\(count.counted("value")) in \(use.store)" }
        throw CeleryError.notRunning(
            "key \(id) is still needed for \(stores.joined(separator: " and ")); run `chard encryption reencrypt`"
        )
    }
}

/// Counts the stored values for each store and key. With `keys`, it also encrypts them again with the active key.
private func scan(
    _ configuration: WorkerConfiguration,
    reencryptingWith keys: KeyRing?
) async throws -> [Reencryption.Use: Int] {
    if let uses = try await Reencryption(configuration, to: keys).run() { return uses }
    throw ValidationError("no store is configured; use the workers' settings, with result_backend.url or processes.url")
}
