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
            let known = celery.configuration.section(GatewaySettings.self).clientNames
            guard known.contains(client) else {
                let near = Suggestion.nearest(to: client, among: known).map { "did you mean \"\($0)\"?" }
                throw GatewayError(
                    "gateway.clients has no client \"\(client)\"; \(near ?? "add it to the settings first")"
                )
            }
            let store = try APIKeyStore(celery)
            let new = try await celery.audited(
                "gateway-key-create",
                client,
                details: note,
                outcome: { "created \($0.key.id)" },
                { try await store.create(client: client, note: note, lifetime: expires?.duration) }
            )
            show(new.key, secret: new.secret, output)
        }
    }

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
                    short(key.created),
                    key.expires.map(short) ?? "never",
                    LogText.line(key.note)
                )
            }
            output.show(table, orElse: "There are no API keys. Create one with `chard gateway keys create CLIENT`.")
        }
    }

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
            let (store, id) = (try APIKeyStore(celery), keyID(id))
            let new = try await celery.audited(
                "gateway-key-rotate",
                id,
                outcome: { "replaced by \($0.key.id)" },
                { try await store.rotate(id, grace: grace.duration, lifetime: expires?.duration) }
            )
            show(new.key, secret: new.secret, output)
            if let end = new.old.expires { StandardError.write("The key \(id) expires at \(short(end)).") }
        }
    }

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
            let (store, id) = (try APIKeyStore(celery), keyID(id))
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

    /// Accepts a whole key too. At most the length of an ID reaches the audit log, so a pasted secret does not.
    private static func keyID(_ text: String) -> String {
        APIKey.id(in: text) ?? (text.count > 12 ? "\(text.prefix(12))…" : text)
    }

    /// Only the secret goes to standard output, so that a script can capture it.
    private static func show(_ key: APIKey, secret: String, _ output: JSONOption) {
        if output.json { return CeleryValue.map(describe(key).merging(["key": .string(secret)]) { $1 }).printAsJSON() }
        print(secret)
        StandardError.write("Created the key \(key.id) for \(key.client). Store it now; it cannot be shown again.")
    }

    private static func describe(_ key: APIKey) -> CeleryMap {
        [
            "id": .string(key.id), "client": .string(key.client), "note": .string(key.note),
            "created": .string(key.created.iso), "expires": key.expires.map { .string($0.iso) } ?? .null,
            "expired": .bool(key.hasExpired),
        ]
    }

    private static func short(_ time: Timestamp) -> String { "\(time.iso.prefix(19))Z" }
}
