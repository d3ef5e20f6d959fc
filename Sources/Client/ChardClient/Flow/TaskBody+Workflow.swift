import CeleryProtocol
import OrderedCollections

extension TaskBody {
    /// Whether other tasks wait for its result. Errbacks do not count. Celery gives the last task of a chain an empty list.
    package var continuesWorkflow: Bool {
        guard hasEmbed, let embed = try? embed else { return false }
        if !embed.callbacks.isEmpty || !embed.chain.isEmpty || embed.chord != nil { return true }
        switch self {
        case .values(_, _, let map): return map?["chain"]?.arrayValue != nil
        case .json(let bytes, _, _, let range):
            guard let range, let fields = try? JSONParser.parse(bytes, range: range) else { return false }
            return fields["chain"]?.arrayValue != nil
        }
    }
}
