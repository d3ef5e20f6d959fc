import ChardIO

/// Where the process answers how it fares (`health:` in queues.yaml).
public struct HealthSettings: Sendable, Hashable {
    public var address = "127.0.0.1"
    /// 0: any that is free; nil: it answers nobody.
    public var port: Int?
    /// Nil stands for plain HTTP.
    package var tls: TLSSettings?
    /// A task that a worker must run successfully before it consumes its queues.
    public var startupTask: String?

    public init() {}

    /// - Parameter consul: What registers is checked, and so must answer.
    init(reading reader: SettingsReader, consul: ConsulSettings) {
        let keys = ConfigKeys.Health.self
        address = reader.text(keys.address)?.text ?? address
        startupTask = reader.text(keys.startupTask)?.text
        tls = reader.serverTLS()
        let registers = consul.url != nil && consul.registers
        switch reader.optionalInteger(keys.port, in: 0...65535) {
        case .on(let port): self.port = port
        case .off where registers: reader.problem("is needed while consul.register is true", keys.port)
        case .off: port = nil
        case nil: port = registers ? 0 : nil
        }
    }
}
