/// Runs two operations side by side, and returns both values. If `first` throws, `second` is cancelled and awaited.
///
/// Use it instead of `async let`, which can crash the process: before Swift 6.4, the runtime reads a finished child
/// task after its parent may have freed it (swiftlang/swift#89883). Task groups do not have that fault.
package func concurrently<First, Second: Sendable, Failure: Error>(
    _ first: () async throws(Failure) -> First,
    _ second: @escaping @Sendable () async throws(Failure) -> Second
) async throws(Failure) -> (First, Second) {
    let result = await withTaskGroup(of: Result<Second, Failure>.self) { group -> Result<(First, Second), Failure> in
        group.addTask { await .of(second) }
        switch await Result.of(first) {
        case .success(let value):
            guard let child = await group.next() else { preconditionFailure("the group has one task") }
            return child.map { (value, $0) }
        case .failure(let error):
            group.cancelAll()
            return .failure(error)
        }
    }
    return try result.get()
}

/// Runs three operations side by side. Of several errors, it throws that of the earliest argument.
package func concurrently<First, Second: Sendable, Third: Sendable, Failure: Error>(
    _ first: () async throws(Failure) -> First,
    _ second: @escaping @Sendable () async throws(Failure) -> Second,
    _ third: @escaping @Sendable () async throws(Failure) -> Third
) async throws(Failure) -> (First, Second, Third) {
    let (value, others) = try await concurrently(first) { () async throws(Failure) in
        try await concurrently(second, third)
    }
    return (value, others.0, others.1)
}
