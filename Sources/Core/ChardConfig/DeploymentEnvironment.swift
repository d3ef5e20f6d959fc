/// The `environment` setting, which separates deployments such as staging and production on shared servers.
///
/// Every rule for names is here, and is applied while the settings load. A name that already belongs to the
/// environment stays as it is, so Chard and plain Celery clients can share their URLs.
/// `python/chard_worker/_patches/environment.py` repeats the rules for virtual hosts and Redis keys.
public struct DeploymentEnvironment: Sendable, Hashable {
    /// The environment's name. If it is nil, all names stay as they are configured.
    public let name: String?
    /// The environment that the settings were written for, if they are being applied to another one.
    private let replaced: String?

    package static let variable = ConfigKeys.environmentName(of: ConfigKeys.Root.environment.name)

    /// Names that are not allowed. `default` has a meaning in the gateway's routes, and the others start Redis keys
    /// when no environment is set.
    private static let reserved = ["agent", "chard", "default", "metrics", "model", "none", "null", "session"]

    package init(_ name: String? = nil, replacing replaced: String? = nil) {
        self.name = name
        self.replaced = replaced
    }

    package init(reading root: SettingsReader, replacing replaced: String? = nil) {
        self.init(Self.name(root, ConfigKeys.Root.environment), replacing: replaced)
    }

    /// Reads a setting that holds the name of an environment.
    package static func name(_ reader: SettingsReader, _ key: ConfigKey) -> String? {
        guard let value = reader.text(key) else { return nil }
        guard let objection = objection(to: value.text) else { return value.text }
        reader.problem("\(value.quoted) \(objection)", key, at: value)
        return nil
    }

    /// Returns the reason why a name is not allowed, or nil if it is valid.
    ///
    /// The rules ensure that two environments never derive the same name.
    package static func objection(to name: String) -> String? {
        guard name.wholeMatch(of: /[a-z]([a-z0-9\-]{0,28}[a-z0-9])?/.matchingSemantics(.unicodeScalar)) != nil else {
            return "is not a valid environment name; use up to 30 lowercase letters, digits and hyphens, e.g. staging"
        }
        return reserved.contains(name) ? "is reserved; choose another name for the environment" : nil
    }

    /// The start of every Redis key and channel: `staging:`, or an empty string.
    public var keyPrefix: String { name.map { "\($0):" } ?? "" }

    /// Derives a virtual host: `/` becomes `staging`, and `shop` becomes `shop.staging`.
    package func virtualHost(_ configured: String) -> String {
        suffixed(configured == "/" ? "" : configured, separator: ".", empty: "/")
    }

    /// The virtual host that `virtualHost(_:)` has derived this one from.
    package func baseVirtualHost(of derived: String) -> String {
        DeploymentEnvironment(nil, replacing: name).virtualHost(derived)
    }

    /// Derives a Redis key prefix: `app:` becomes `staging:app:`.
    package func redisPrefix(_ configured: String) -> String { prefixed(configured, separator: ":") }

    /// Derives a Consul key prefix: `chard/` becomes `staging/chard/`.
    package func consulPrefix(_ configured: String) -> String { prefixed(configured, separator: "/") }

    /// Derives the name of a Consul service or a Swarm stack: `shop` becomes `shop-staging`.
    package func serviceName(_ configured: String) -> String { suffixed(configured, separator: "-") }

    /// Derives the name of a database: `shop` becomes `shop_staging`.
    package func database(_ configured: String) -> String { suffixed(configured, separator: "_") }

    private func prefixed(_ text: String, separator: String) -> String {
        let base = replaced.map { String(text.trimmingPrefix($0 + separator)) } ?? text
        guard let name, !base.hasPrefix(name + separator) else { return base }
        return name + separator + base
    }

    /// - Parameter empty: The result if neither a base name nor an environment remains.
    private func suffixed(_ text: String, separator: String, empty: String = "") -> String {
        func belongs(_ text: String, to name: String) -> Bool { text == name || text.hasSuffix(separator + name) }

        var base = text
        if let replaced, belongs(text, to: replaced) { base = String(text.dropLast(replaced.count + 1)) }
        guard let name, !belongs(base, to: name) else { return base.isEmpty ? empty : base }
        return base.isEmpty ? name : base + separator + name
    }
}
