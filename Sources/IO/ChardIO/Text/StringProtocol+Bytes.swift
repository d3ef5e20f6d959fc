/// Searches text from outside by its bytes, as the programs that read it later do.
///
/// `String`'s own methods compare grapheme clusters. They miss a delimiter that is next to a combining or a prefixing
/// character, and a line feed that follows a carriage return.
extension StringProtocol where SubSequence == Substring {
    package func contains(ascii scalar: Unicode.Scalar) -> Bool { utf8.contains(UInt8(ascii: scalar)) }

    package func hasBytePrefix(_ prefix: String) -> Bool { utf8.starts(with: prefix.utf8) }

    package func hasByteSuffix(_ suffix: String) -> Bool {
        self[...].utf8.suffix(suffix.utf8.count).elementsEqual(suffix.utf8)
    }

    /// The text after `prefix`, or nil if it does not begin with it.
    package func removingBytePrefix(_ prefix: String) -> Substring? {
        hasBytePrefix(prefix) ? Substring(self[...].utf8.dropFirst(prefix.utf8.count)) : nil
    }

    package func split(
        ascii separator: Unicode.Scalar,
        maxSplits: Int = .max,
        omittingEmptySubsequences: Bool = true
    ) -> [Substring] {
        let parts = self[...].utf8.split(
            separator: UInt8(ascii: separator),
            maxSplits: maxSplits,
            omittingEmptySubsequences: omittingEmptySubsequences
        )
        return parts.map { Substring($0) }
    }

    /// The lines, without their `\n` or `\r\n`.
    package func splitLines(omittingEmptySubsequences: Bool = true) -> [Substring] {
        // A line break never joins another character, so here clusters are safe to compare.
        split(omittingEmptySubsequences: omittingEmptySubsequences) { $0 == "\n" || $0 == "\r\n" }
    }

    package func replacingBytes(of old: String, with new: String) -> String {
        String(decoding: Array(utf8).replacing(Array(old.utf8), with: Array(new.utf8)), as: UTF8.self)
    }

    /// Replaces each scalar for which `replacement` returns a string.
    package func replacingScalars(_ replacement: (Unicode.Scalar) -> String?) -> String {
        let scalars = self[...].unicodeScalars
        guard scalars.contains(where: { replacement($0) != nil }) else { return String(self) }

        var replaced = ""
        for scalar in scalars {
            if let text = replacement(scalar) {
                replaced += text
            } else {
                replaced.unicodeScalars.append(scalar)
            }
        }
        return replaced
    }

    /// Changes only `A` to `Z`. `lowercased()` also turns the Kelvin sign into `k`, and so one name into another.
    package func asciiLowercased() -> String {
        replacingScalars { ("A"..."Z").contains($0) ? $0.properties.lowercaseMapping : nil }
    }
}

extension Set<String> {
    /// Whether a member has the same bytes. `contains` also accepts a canonically equivalent string.
    package func containsExactly(_ text: String) -> Bool {
        firstIndex(of: text).map { self[$0].utf8.elementsEqual(text.utf8) } ?? false
    }
}
