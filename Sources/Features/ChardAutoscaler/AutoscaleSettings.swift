import CeleryWorker
import ChardDocker
import ChardHTTP
import ChardIO

/// Which Swarm services or Kubernetes Deployments are scaled, and by which rules (`autoscale:` in queues.yaml).
package struct AutoscaleSettings: SettingsSection {
    package static let key = ConfigKey("autoscale", "Autoscaling of Kubernetes Deployments or Swarm services.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Autoscale.all

    struct Service: Sendable, Hashable {
        /// As the swarm knows it, with the stack in front.
        var name: String
        var queues: [String]
        var rules: ScalingRules
    }

    enum Platform: String, CaseIterable {
        case swarm, kubernetes
    }

    var platform = Platform.swarm
    var docker = DockerURL.local
    var tls = TLSSettings()
    var proxy: HTTPProxy?
    /// Seconds between two looks.
    var interval = 10.0
    var lock = LeaderLockKind.redis
    var lease: String?
    var lockTTL: Duration = .seconds(15)
    /// Behind `result_backend.key_prefix`.
    var keyPrefix = "{chard:autoscaler}:"
    package var isDryRun = false
    /// In the order of the file.
    var services: [Service] = []

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Autoscale.self
        platform = reader.choice(keys.platform, of: Platform.self) ?? platform
        readDocker(reader)
        for key in [keys.docker, keys.tls, keys.stack] where platform == .kubernetes && reader.has(key) {
            reader.problem("applies only to platform: swarm; the `kubernetes` section configures the connection", key)
        }
        interval = reader.duration(keys.interval, in: .milliseconds(500) ... .seconds(600))?.secondsValue ?? interval
        lockTTL = reader.duration(keys.lockTTL, in: .seconds(1) ... .seconds(600)) ?? lockTTL
        lock = reader.choice(keys.lock, of: LeaderLockKind.self) ?? lock
        if lock == .consul, !reader.context.hasConsul { reader.problem("lock: consul requires consul.url", keys.lock) }
        if lock == .consul, lockTTL < .seconds(10) {
            reader.problem(
                "must be at least 10s with lock: consul, which is Consul's minimum session TTL",
                keys.lockTTL
            )
        }
        lease = reader.leaseName(keys.lease, lock: lock)
        keyPrefix = reader.text(keys.keyPrefix)?.text ?? keyPrefix
        isDryRun = reader.flag(keys.dryRun) ?? isDryRun
        var rules = ScalingRules()
        rules.read(reader.section(keys.defaults, known: ConfigKeys.AutoscaleService.rules))
        let stack = reader.text(keys.stack).map { reader.context.deployment.serviceName($0.text) }
        let list = reader.section(keys.services, known: nil)
        if platform == .swarm, stack == nil, !list.names.isEmpty, reader.context.deployment.name != nil {
            reader.context.warning("autoscale.stack is not set, so autoscale.services are the same in every environment")
        }
        for name in list.names {
            let section = list.section(named: name, known: ConfigKeys.AutoscaleService.all)
            if platform == .kubernetes, !KubernetesSettings.isObjectName(name) {
                reader.problem("\(name) is not a Deployment name: use lowercase letters, digits and hyphens", keys.services)
            }
            services.append(Self.service(name, section, rules, stack: stack))
        }
        for (index, service) in services.enumerated()
        where services[..<index].contains(where: { $0.name == service.name }) {
            reader.problem("\(service.name) is listed twice, with and without the stack name", keys.services)
        }
    }

    /// The Kubernetes Deployments that are scaled.
    package var deployments: [String] { platform == .kubernetes ? services.map(\.name) : [] }

    /// Nil unless the lock is a Kubernetes Lease.
    package func leaseName(_ configuration: WorkerConfiguration) -> String? {
        lock == .kubernetes ? configuration.leaseName(lease, prefix: keyPrefix) : nil
    }

    private mutating func readDocker(_ reader: SettingsReader) {
        let keys = ConfigKeys.Autoscale.self
        let block = reader.tlsBlock()
        (tls, proxy) = (block.settings, reader.context.proxy)
        guard let value = reader.text(keys.docker) else { return }
        do {
            docker = try DockerURL(value.text, tls: block.ownPath != nil)
            if !docker.isTLS { reader.reject(block, for: value, keys.docker, fix: "use tcp:// or https://") }
            if value.text.contains("://"), !value.text.hasPrefix("unix:") { reader.noteConnection(docker.isTLS ? tls : nil, url: value.text) }
        } catch {
            reader.problem(error.description, keys.docker, at: value)
        }
    }

    private static func service(
        _ name: String,
        _ reader: SettingsReader,
        _ defaults: ScalingRules,
        stack: String?
    ) -> Service {
        let key = ConfigKeys.AutoscaleService.queues
        var rules = defaults
        rules.read(reader)
        let queues = (reader.values(key) ?? []).map(\.text).filter { !$0.isEmpty }
        if queues.isEmpty { reader.problem("needs the queues that its workers consume, e.g. [inference]", key) }
        let prefix = stack.map { $0 + "_" } ?? ""
        return Service(name: name.hasPrefix(prefix) ? name : prefix + name, queues: queues, rules: rules)
    }
}

extension ScalingRules {
    /// Takes over what the section says.
    mutating func read(_ reader: SettingsReader) {
        let keys = ConfigKeys.AutoscaleService.self
        min = reader.integer(keys.min, in: 0...10_000) ?? min
        max = reader.integer(keys.max, in: 1...10_000) ?? max
        if max < min { reader.problem("must not be less than min, which is \(min)", keys.max) }
        cpu = Self.band(reader, keys.cpu, cpu, in: 0...100_000)
        queueLength = Self.band(reader, keys.queueLength, queueLength, in: 0...1e12)
        memory = Self.optional(reader.optionalNumber(keys.memory, in: 1...100), memory) { $0 }
        active = Self.optional(reader.optionalNumber(keys.active, in: 1...1e9), active) { $0 }
        let oldest = reader.optionalDuration(keys.oldestMessage, in: .milliseconds(1) ... .seconds(30 * 86_400))
        oldestMessage = Self.optional(oldest, oldestMessage) { $0.secondsValue }
        let cooldown = reader.section(keys.cooldown, known: ConfigKeys.Cooldown.all)
        let times = Duration.zero ... .seconds(86_400)
        cooldownUp = cooldown.duration(ConfigKeys.Cooldown.up, in: times)?.secondsValue ?? cooldownUp
        cooldownDown = cooldown.duration(ConfigKeys.Cooldown.down, in: times)?.secondsValue ?? cooldownDown
        drainTime = reader.duration(keys.drain, in: .seconds(1) ... .seconds(86_400))?.secondsValue ?? drainTime
        interruptsTasks = reader.flag(keys.interrupt) ?? interruptsTasks
    }

    private static func optional<Value>(
        _ setting: OptionalSetting<Value>?,
        _ inherited: Double?,
        _ number: (Value) -> Double
    ) -> Double? {
        switch setting {
        case .on(let value): number(value)
        case .off: nil
        case nil: inherited
        }
    }

    private static func band(
        _ reader: SettingsReader,
        _ key: ConfigKey,
        _ inherited: Band?,
        in range: ClosedRange<Double>
    ) -> Band? {
        guard let section = reader.optionalSection(key, known: ConfigKeys.ScalingBand.all) else { return nil }
        let keys = ConfigKeys.ScalingBand.self
        let numbers = [keys.target, keys.up, keys.down].map { section.number($0, in: range) }
        guard numbers.contains(where: { $0 != nil }) else { return inherited }
        guard let target = numbers[0] ?? inherited?.target, let up = numbers[1] ?? inherited?.up,
            let down = numbers[2] ?? inherited?.down
        else {
            reader.problem("needs target, up and down", key)
            return nil
        }
        if !(down <= target && target <= up) {
            reader.problem("must have down ≤ target ≤ up, not \(down), \(target), \(up)", key)
        }
        return Band(target: target, up: up, down: down)
    }
}
