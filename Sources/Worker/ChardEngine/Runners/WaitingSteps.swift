/// The most urgent priority step among the messages that wait in one lane. They leave the lane in the order of their numbers.
struct WaitingSteps {
    /// The newest message of each step, unless a more urgent one has followed it. Both fields are ascending.
    private var newest: [(step: Int, number: Int)] = []

    mutating func add(step: Int, number: Int) {
        while let last = newest.last, last.step >= step { newest.removeLast() }
        newest.append((step, number))
    }

    /// - Parameter first: The number of the first message that still waits.
    func mostUrgent(from first: Int) -> Int? { newest.first { $0.number >= first }?.step }
}
