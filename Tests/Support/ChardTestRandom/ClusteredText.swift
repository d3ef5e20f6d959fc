/// Strings in which special characters are hidden inside larger grapheme clusters.
package enum ClusteredText {
    /// Each of these forms one `Character` with what precedes it: combining marks, a joiner, a variation selector, a
    /// spacing mark and an emoji modifier. U+0338 also composes with `<`, `=` and `>`.
    private static let combining = ["\u{301}", "\u{338}", "\u{200D}", "\u{FE0F}", "\u{903}", "\u{1F3FB}"]
    /// Each of these forms one `Character` with what follows it.
    private static let prefixing = ["\u{D4E}", "\u{600}"]

    /// Every special scalar with every such neighbour, followed by seeded mixtures of them all.
    package static func samples(around special: String, mixtures: Int = 100) -> [String] {
        let specials = special.unicodeScalars.map(String.init)
        var samples: [String] = []
        for scalar in specials {
            for before in ["", "a"] + prefixing {
                samples += (["", "a"] + combining).map { before + scalar + $0 }
            }
        }

        var generator = SeededGenerator()
        let pieces = specials + combining + prefixing + ["a", "é", "😀"]
        for _ in 0..<mixtures {
            let length = Int.random(in: 1...12, using: &generator)
            samples.append((0..<length).compactMap { _ in pieces.randomElement(using: &generator) }.joined())
        }
        return samples
    }
}
