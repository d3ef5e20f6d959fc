import Foundation

/// Places times on a timeline, in percent of its width.
///
/// An approval that takes a day would shrink every task to a line, so the longest idle periods are shortened.
struct TimeScale: Sendable {
    let start: Double
    let end: Double
    /// The shortened periods, in order.
    let folds: [ClosedRange<Double>]
    /// The width of each shortened period, in percent.
    private let foldWidth: Double
    private let widthPerSecond: Double

    private static let maxFolds = 3
    /// The fewest idle seconds that may be shortened.
    private static let shortestFold = 10.0

    /// Returns nil if there are no spans.
    init?(_ spans: [RunSpan]) {
        guard let start = spans.lazy.map(\.from).min(), let end = spans.lazy.map(\.to).max() else { return nil }
        self.start = start
        self.end = end
        folds = Self.folds(spans, start, end)
        foldWidth = 90 / Double(folds.count + 2)
        let unfolded = folds.reduce(end - start) { $0 - $1.length }
        widthPerSecond = unfolded > 0 ? (100 - foldWidth * Double(folds.count)) / unfolded : 0
    }

    /// The position of a time, from 0 to 100.
    func position(_ time: Double) -> Double {
        var seconds = time - start
        var folded = 0.0
        for fold in folds where time > fold.lowerBound {
            let inside = min(time, fold.upperBound) - fold.lowerBound
            seconds -= inside
            folded += inside / fold.length * foldWidth
        }
        return min(100, max(0, seconds * widthPerSecond + folded))
    }

    /// Round offsets from the start, in seconds. A scale with folds has none.
    var ticks: [Double] {
        let minStep = (end - start) / 4.5
        guard folds.isEmpty, minStep > 1e-6 else { return [] }

        let decimal = [1, 2, 5, 10].map { $0 * pow(10, log10(minStep).rounded(.down)) }
        let clock: [Double] = [15, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 10_800, 21_600, 43_200]
        let days = [1, 2, 5, 10].map { $0 * 86_400 * pow(10, max(0, log10(minStep / 86_400).rounded(.down))) }

        guard let step = (minStep <= 10 ? decimal : clock + days).first(where: { $0 >= minStep }) else { return [] }
        // The last third is for the label of the end.
        return Array(stride(from: step, to: (end - start) * 0.67, by: step))
    }

    /// The idle periods to shorten, in order.
    private static func folds(_ spans: [RunSpan], _ start: Double, _ end: Double) -> [ClosedRange<Double>] {
        var idle = [ClosedRange<Double>]()
        var reached = start
        for span in spans.filter({ $0.kind != .waiting }).sorted(by: { $0.from < $1.from }) {
            if span.from - reached >= shortestFold { idle.append(reached...span.from) }
            reached = max(reached, span.to)
        }
        if end - reached >= shortestFold { idle.append(reached...end) }

        // A period is shortened only if it is over four times as long as everything that stays to scale.
        var longest = Array(idle.sorted { $0.length > $1.length }.prefix(maxFolds))
        while let last = longest.last {
            let rest = longest.reduce(end - start) { $0 - $1.length }
            if rest > 1e-6, last.length > 4 * rest { break }
            longest.removeLast()
        }
        return longest.sorted { $0.lowerBound < $1.lowerBound }
    }
}

extension ClosedRange<Double> {
    fileprivate var length: Double { upperBound - lowerBound }
}
