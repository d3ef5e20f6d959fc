import CeleryProtocol
import OrderedCollections
import Yams

/// Merging queues.yaml with the settings of a Python app.
extension AppSettings {
    /// The keys under which a section has its URL.
    private static let urlKeys = ["url", "urls"]

    /// Whether the file gives a queue, or the queues' defaults, a `priority`.
    static func setsQueuePriority(_ file: Node?) -> Bool {
        var sections = file?["queues"]?.mapping?.map(\.value) ?? []
        if let defaults = file?["defaults"] { sections.append(defaults) }
        return sections.contains { $0[ConfigKeys.Queue.priority.name] != nil }
    }

    /// Returns the file's settings on top of the app's.
    static func merge(file: Node?, over manifest: PythonManifest) -> Node {
        var base = manifest.settings
        guard var file else { return node(.map(base)) }

        // A URL that the app has from the command line or the environment overrides the file's.
        for section in manifest.givenURLs where base[section]?["url"] != nil && file[section]?.mapping != nil {
            for key in urlKeys { file[section]?.mapping?[key] = nil }
        }
        removeConflicts(with: file, from: &base)
        addQueues(of: file, to: &base)
        return merged(file, over: node(.map(base)))
    }

    /// Removes the app's settings that the file replaces under another key.
    private static func removeConflicts(with file: Node, from base: inout CeleryMap) {
        func remove(_ key: String, from section: String) {
            guard var map = base[section]?.mapValue else { return }
            map[key] = nil
            base[section] = .map(map)
        }

        if urlKeys.contains(where: { file["broker"]?[$0] != nil }) {
            for key in urlKeys { remove(key, from: "broker") }
        }
        if file["defaults"]?["prefetch"] != nil { remove("prefetch_multiplier", from: "worker") }
        if let exchange = partitionExchange(in: file) { remove(exchange, from: "queues") }
    }

    /// Adds the file's queues to those that the app's worker consumes.
    private static func addQueues(of file: Node, to base: inout CeleryMap) {
        guard var worker = base["worker"]?.mapValue, let appQueues = worker["queues"]?.arrayValue else { return }
        var fileQueues = file["queues"]?.mapping?.keys.compactMap(\.string) ?? []
        if let exchange = partitionExchange(in: file) { fileQueues.append(exchange) }

        worker["queues"] = .array(appQueues + fileQueues.map(CeleryValue.string))
        base["worker"] = .map(worker)
    }

    /// The name of the partitions' exchange, or nil if the file has no partitions.
    private static func partitionExchange(in file: Node) -> String? {
        guard let partitions = file["partitions"], !partitions.isNull else { return nil }
        return partitions["exchange"]?.string ?? PartitionSettings().exchange
    }

    /// Merges mappings key by key. Any other value in `top` replaces the one in `base`, but null keeps a mapping.
    private static func merged(_ top: Node, over base: Node) -> Node {
        if top.isNull, base.mapping != nil { return base }
        guard let lower = base.mapping, let upper = top.mapping else { return top }

        let kept = lower.filter { top[$0.key.string ?? ""] == nil }.map { ($0.key, $0.value) }
        let overlaid = upper.map { key, value -> (Node, Node) in
            guard let baseValue = base[key.string ?? ""] else { return (key, value) }
            return (key, merged(value, over: baseValue))
        }
        return .mapping(Node.Mapping(kept + overlaid, upper.tag, upper.style, upper.mark))
    }

    /// Converts a value of the manifest to the YAML that a settings file would have for it.
    static func node(_ value: CeleryValue) -> Node {
        switch value {
        case .map(let map): .mapping(Node.Mapping(map.map { (node(.string($0)), node($1)) }))
        case .array(let items): .sequence(Node.Sequence(items.map(node)))
        case .string(let text): .scalar(Node.Scalar(text, Tag(.str), text == "none" ? .plain : .doubleQuoted))
        default: .scalar(Node.Scalar(String(decoding: JSONWriter.bytes(value), as: UTF8.self), .implicit, .plain))
        }
    }
}
