import CeleryProtocol
import OrderedCollections

extension ProcessMessage {
    /// The signature with each argument that is an artifact replaced by what `value` returns for its ID.
    func replacing(_ signature: Signature, _ value: (String) -> CeleryValue) -> Signature {
        var signature = signature
        for (name, id) in artifacts {
            if let index = Int(name) {
                if signature.args.indices.contains(index) { signature.args[index] = value(id) }
            } else {
                signature.kwargs[name] = value(id)
            }
        }
        return signature
    }

    /// The message with the values of its artifacts restored.
    func filled(_ values: [String: CeleryValue]) -> ProcessMessage {
        guard !artifacts.isEmpty, case .task(let signature, let call) = content else { return self }
        return ProcessMessage(
            process,
            .task(replacing(signature) { values[$0] ?? .null }, call: call),
            artifacts: artifacts
        )
    }
}
