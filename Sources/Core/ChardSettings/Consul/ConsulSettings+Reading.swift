import ChardIO

extension ConsulSettings {
    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Consul.self
        self.init()
        readAgent(reader)
        registers = reader.flag(keys.register) ?? registers
        service = reader.text(keys.service)?.text
        address = reader.text(keys.address)?.text
        tags = reader.values(keys.tags)?.map(\.text).filter { !$0.isEmpty } ?? []
        meta = Self.meta(reader.section(keys.meta, known: nil))
        checkInterval = reader.duration(keys.checkInterval, in: .seconds(1) ... .seconds(3600)) ?? checkInterval
        checkTimeout = reader.duration(keys.checkTimeout, in: .milliseconds(100) ... .seconds(600)) ?? checkTimeout
        deregisterAfter =
            reader.duration(keys.deregisterAfter, in: .seconds(1) ... .seconds(365 * 86_400)) ?? deregisterAfter
        sidecar = reader.flag(keys.sidecar) ?? sidecar
        upstreams = Self.upstreams(reader.section(keys.upstreams, known: nil))
        if !upstreams.isEmpty, !sidecar { reader.problem("needs sidecar: true", keys.upstreams) }
        discover = DiscoverSettings(reading: reader.section(keys.discover, known: ConfigKeys.Discover.all))
        keyPrefix = reader.text(keys.keyPrefix)?.text ?? keyPrefix
        watchesSettings = reader.flag(keys.watchSettings) ?? watchesSettings
        if url == nil, !reader.names.isEmpty, !reader.names.allSatisfy({ $0 == keys.url.name }) {
            reader.context.warning("consul is configured, but without consul.url it is not used")
        }
    }

    private mutating func readAgent(_ reader: SettingsReader) {
        let keys = ConfigKeys.Consul.self
        if let value = reader.text(keys.url) {
            do {
                url = try ConsulURL(value.text)
            } catch {
                reader.problem(error.description, keys.url, at: value)
            }
        }
        let given = reader.text(keys.token)
        tokenFile = reader.text(keys.tokenFile)?.text
        // A variable that all of Consul's tools read must not break a file that is meant.
        if given?.isFromFile == true, tokenFile != nil {
            reader.problem("set either token or token_file, not both", keys.tokenFile)
        }
        token = given?.text
        datacenter = reader.text(keys.datacenter)?.text
        timeout = reader.duration(keys.timeout, in: .milliseconds(100) ... .seconds(600)) ?? timeout
        let client = reader.httpClient(keys.url, isTLS: url?.tls, host: url?.host)
        (tls, proxy) = (client.tls, client.proxy)
    }

    private static func meta(_ section: SettingsReader) -> [String: String] {
        var meta: [String: String] = [:]
        for name in section.names {
            let key = ConfigKey(name, "A metadata value.")
            let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
            if name.isEmpty || name.count > 128 || !isPlain {
                section.problem("a metadata name must be 1 to 128 letters, digits, - or _", key)
            } else if let value = section.text(key) {
                meta[name] = value.text
            }
        }
        return meta
    }

    private static func upstreams(_ section: SettingsReader) -> [String: Int] {
        var ports: [String: Int] = [:]
        for name in section.names { ports[name] = section.integer(ConfigKey(name, "A port."), in: 1...65535) }
        return ports
    }
}

extension DiscoverSettings {
    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Discover.self
        self.init()
        func service(_ key: ConfigKey, _ reader: SettingsReader) -> Service? {
            guard let value = reader.text(key) else { return nil }
            let service = Service(value.text)
            guard !service.name.isEmpty, !service.name.contains(where: \.isWhitespace), service.tag != "" else {
                reader.problem("must be a service's name, or tag.name, not \(value.quoted)", key, at: value)
                return nil
            }
            return service
        }
        func services(_ key: ConfigKey) -> [String: Service] {
            let section = reader.section(key, known: nil)
            var found: [String: Service] = [:]
            for name in section.names { found[name] = service(ConfigKey(name, "A service."), section) }
            return found
        }
        broker = service(keys.broker, reader)
        resultBackend = service(keys.resultBackend, reader)
        state = service(keys.state, reader)
        inference = service(keys.inference, reader)
        shards = services(keys.shards)
        vectors = services(keys.vectors)
    }
}
