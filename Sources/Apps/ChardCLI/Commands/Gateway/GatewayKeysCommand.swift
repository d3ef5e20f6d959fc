import ArgumentParser
import CeleryWorker
import ChardGateway
import ChardServices

/// `chard gateway keys`: manages the API keys in Redis, which all replicas use without a restart.
struct GatewayKeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys",
        abstract: "Create, list, rotate and revoke the gateway's API keys.",
        subcommands: [Create.self, List.self, Rotate.self, Revoke.self]
    )

    /// `chard gateway keys create`: issues a key for a client.
    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Create an API key for a client, and print it.",
            discussion: "Redis stores only a hash, so the key cannot be shown again. It works at once."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

        @Argument(help: "The name of a client in gateway.clients.")
        var client: String

        @Option(help: "How long the key is valid, e.g. 90d. Default: until it is revoked.")
        var expires: Seconds?

        @Option(help: "A note to show in the list, such as where the key is used.")
        var note = ""

        @OptionGroup var output: JSONOption

        func validate() throws {
            try GatewayKeysCommand.validate(expires)
            guard note.utf8.count <= 200 else { throw ValidationError("--note must have at most 200 bytes") }
        }

        func run() async throws {
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }

            let clientNames = celery.configuration.section(GatewaySettings.self).clientNames
            guard clientNames.contains(client) else {
                let hint = Suggestion.nearest(to: client, among: clientNames).map { "did you mean \"\($0)\"?" }
                throw GatewayError(
                    "gateway.clients has no client \"\(client)\"; \(hint ?? "add it to the settings first")"
                )
            }

            let store = try APIKeyStore(celery)
            let issued = try await celery.audited(
                "gateway-key-create",
                client,
                details: note,
                outcome: { "created \($0.key.id)" },
                { try await store.create(client: client, note: note, lifetime: expires?.duration) }
            )
            show(issued.key, secret: issued.secret, with: output)
        }
    }

    /// `chard gateway keys list`: shows the keys and their state.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the API keys, without their secrets."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

        @Argument(help: "List only this client's keys.")
        var client: String?

        @OptionGroup var output: JSONOption

        func run() async throws {
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }
            let keys = try await APIKeyStore(celery).all().filter { client == nil || $0.client == client }
            if output.json { return CeleryValue.array(keys.map { .map(describe($0)) }).printAsJSON() }

            var table = TextTable("id", "client", "state", "created", "expires", "note")
            for key in keys {
                let state = key.hasExpired ? "expired" : "active"
                table.add(
                    key.id,
                    key.client,
                    state,
                    timeText(key.created),
                    key.expires.map(timeText) ?? "never",
                    LogText.line(key.note)
                )
            }
            output.show(table, orElse: "There are no API keys. Create one with `chard gateway keys create CLIENT`.")
        }
    }

    /// `chard gateway keys rotate`: issues a new key, and lets the old one expire.
    struct Rotate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rotate",
            abstract: "Replace an API key, and print the new one.",
            discussion: "The old key keeps working for a grace period, so you can deploy the new one without downtime."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

        @Argument(help: "The ID of the key.")
        var id: String

        @Option(help: "How long the old key keeps working.")
        var grace = Seconds(86_400)

        @Option(help: "How long the new key is valid, e.g. 90d. Default: the old key's lifetime.")
        var expires: Seconds?

        @OptionGroup var output: JSONOption

        func validate() throws { try GatewayKeysCommand.validate(expires) }

        func run() async throws {
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }

            let store = try APIKeyStore(celery)
            let id = keyID(id)
            let issued = try await celery.audited(
                "gateway-key-rotate",
                id,
                outcome: { "replaced by \($0.key.id)" },
                { try await store.rotate(id, grace: grace.duration, lifetime: expires?.duration) }
            )

            show(issued.key, secret: issued.secret, with: output)
            if let end = issued.old.expires { StandardError.write("The key \(id) expires at \(timeText(end)).") }
        }
    }

    /// `chard gateway keys revoke`: makes a key invalid at once.
    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke",
            abstract: "Revoke an API key. All replicas reject it within a second."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

        @Argument(help: "The ID of the key.")
        var id: String

        @OptionGroup var output: JSONOption

        func run() async throws {
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }

            let store = try APIKeyStore(celery)
            let id = keyID(id)
            let key = try await celery.audited(
                "gateway-key-revoke",
                id,
                outcome: { "revoked for \($0.client)" },
                { try await store.revoke(id) }
            )

            if output.json { return CeleryValue.map(describe(key)).printAsJSON() }
            print("Revoked the key \(key.id) of \(key.client).")
        }
    }

    private static func validate(_ expires: Seconds?) throws {
        if expires?.duration == .zero { throw ValidationError("--expires must be more than 0; omit it for no expiry") }
    }

    /// Returns the ID in an argument, which may also be a whole key. Other text is cut to the length of an ID, so that
    /// a pasted secret does not reach the audit log.
    private static func keyID(_ text: String) -> String {
        if let id = APIKey.id(in: text) { return id }
        let idLength = 12
        return text.count > idLength ? "\(text.prefix(idLength))…" : text
    }

    /// Prints a new key. Only the secret goes to standard output, so that a script can capture it.
    private static func show(_ key: APIKey, secret: String, with output: JSONOption) {
        if output.json {
            var fields = describe(key)
            fields["key"] = .string(secret)
            return CeleryValue.map(fields).printAsJSON()
        }
        print(secret)
        StandardError.write("Created the key \(key.id) for \(key.client). Store it now; it cannot be shown again.")
    }

    /// A key's fields as `--json` prints them.
    private static func describe(_ key: APIKey) -> CeleryMap {
        [
            "id": .string(key.id),
            "client": .string(key.client),
            "note": .string(key.note),
            "created": .string(key.created.iso),
            "expires": key.expires.map { .string($0.iso) } ?? .null,
            "expired": .bool(key.hasExpired),
        ]
    }

    /// Formats a time in UTC, to the second.
    private static func timeText(_ time: Timestamp) -> String { "\(time.iso.prefix(19))Z" }
}
