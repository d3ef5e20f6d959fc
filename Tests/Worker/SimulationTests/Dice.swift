import Synchronization

/// Seeded random choices (SplitMix64).
final class Dice: Sendable {
    private let state: Atomic<UInt64>

    init(seed: Int) { state = Atomic(UInt64(truncatingIfNeeded: seed)) }

    func next() -> Int {
        var value = state.wrappingAdd(0x9E37_79B9_7F4A_7C15, ordering: .relaxed).newValue
        value = (value ^ (value >> 30)) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ (value >> 27)) &* 0x94D0_49BB_1331_11EB
        return Int((value ^ (value >> 31)) >> 1)
    }

    func chance(_ percent: Int) -> Bool { next() % 100 < percent }

    func pick<Value>(_ values: Value...) -> Value { values[next() % values.count] }
}
