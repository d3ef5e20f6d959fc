/// The phases that `status` does not tell apart, because a process can be stuck in each of them.
extension ProcessState {
    /// Whether the whole process is being compensated.
    var isBeingCompensated: Bool { outcome != nil }

    /// Whether only the steps of `finally` are left.
    var isInFinally: Bool { ending != nil }

    /// Whether the process had ended, and now handles a late success.
    var isReopened: Bool { reopenedFrom != nil }
}
