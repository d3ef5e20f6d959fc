import CeleryProtocol
import OrderedCollections

extension ProcessMessage {
    /// The signature with its artifact arguments replaced.
    func replacing(_ signature: Signature, _ value: (String) -> CeleryValue) -> Signature {
        var signature = signature
        for (name, id) in artifacts {
            if let place = Int(name) {
                if signature.args.indices.contains(place) { signature.args[place] = value(id) }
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
