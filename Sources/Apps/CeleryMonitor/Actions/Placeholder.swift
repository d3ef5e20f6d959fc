import CeleryProtocol
import Foundation
import OrderedCollections

/// Recognizes what senders commonly put into `argsrepr` and `kwargsrepr` instead of a value.
enum Placeholder {
    private static let words: Set = ["hidden", "redacted", "masked", "filtered", "censored", "scrubbed"]

    /// The first string, at any depth, that looks like one.
    static func first(in value: CeleryValue) -> String? {
        switch value {
        case .string(let text): matches(text) ? text : nil
        case .array(let items): items.lazy.compactMap(first).first
        case .map(let map): map.values.lazy.compactMap(first).first
        default: nil
        }
    }

    /// `<hidden>`, `[Filtered]`, `REDACTED`, `xxxx-4111`, `••••`, `**** 4111` or `…`.
    private static func matches(_ text: String) -> Bool {
        if text == "…" || text.contains("***") || text.contains("•••") { return true }
        let inner = text.dropFirst().dropLast()
        if text.hasPrefix("<"), text.hasSuffix(">"), inner.count > 2,
            inner.allSatisfy({ $0.isLetter || $0.isNumber || " _-".contains($0) })
        {
            return true
        }
        let parts = text.lowercased().split { !$0.isLetter }
        if parts.contains(where: { $0.count >= 4 && $0.allSatisfy { $0 == "x" } }) { return true }
        // A plain "hidden" is a common real value.
        let isMarked = text.first?.isLetter == false || text == text.uppercased() || text == "redacted"
        return parts.count == 1 && isMarked && words.contains(String(parts[0]))
    }
}
