import CeleryProtocol
import Foundation
import OrderedCollections

/// Recognizes the text that a sender has put into `argsrepr` or `kwargsrepr` to hide a value.
///
/// A retry that is built from such arguments would run the task with the mask instead of the real value.
enum ArgumentMask {
    private static let maskWords: Set = ["hidden", "redacted", "masked", "filtered", "censored", "scrubbed"]

    /// Returns the first string in the value, at any depth, that looks like a mask.
    static func first(in value: CeleryValue) -> String? {
        switch value {
        case .string(let text): isMask(text) ? text : nil
        case .array(let items): items.lazy.compactMap(first).first
        case .map(let map): map.values.lazy.compactMap(first).first
        default: nil
        }
    }

    private static func isMask(_ text: String) -> Bool {
        if hasMaskSymbols(text) || isLabelInAngleBrackets(text) { return true }
        let words = text.lowercased().split { !$0.isLetter }
        return words.contains(where: isRunOfXs) || isMaskWord(text, words: words)
    }

    /// Matches `…`, `**** 4111` and `••••`.
    private static func hasMaskSymbols(_ text: String) -> Bool {
        text == "…" || text.contains("***") || text.contains("•••")
    }

    /// Matches `<hidden>` and `<card number>`, but not a short tag such as `<br>`.
    private static func isLabelInAngleBrackets(_ text: String) -> Bool {
        guard text.hasPrefix("<"), text.hasSuffix(">") else { return false }
        let label = text.dropFirst().dropLast()
        return label.count > 2 && label.allSatisfy { $0.isLetter || $0.isNumber || " _-".contains($0) }
    }

    /// Matches the first word of `xxxx-4111`.
    private static func isRunOfXs(_ word: Substring) -> Bool {
        word.count >= 4 && word.allSatisfy { $0 == "x" }
    }

    /// Matches `[Filtered]` and `MASKED`. The word needs punctuation or capitals, because a plain `hidden` is a common
    /// real value. Only `redacted` counts without them.
    private static func isMaskWord(_ text: String, words: [Substring]) -> Bool {
        guard words.count == 1, maskWords.contains(String(words[0])) else { return false }
        return text.first?.isLetter == false || text == text.uppercased() || text == "redacted"
    }
}
