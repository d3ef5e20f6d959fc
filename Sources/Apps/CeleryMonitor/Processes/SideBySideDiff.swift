/// The lines of two texts in two columns, aligned so that unchanged lines share a row.
struct SideBySideDiff {
    struct Row {
        /// The line of the old text, or nil if the row only adds a line.
        var old: String?
        /// The line of the new text, or nil if the row only removes a line.
        var new: String?
        var isChanged: Bool
    }

    private(set) var rows: [Row] = []

    init(old: [String], new: [String]) {
        var removed = Set<Int>()
        var inserted = Set<Int>()
        for change in new.difference(from: old) {
            switch change {
            case .remove(let offset, _, _): removed.insert(offset)
            case .insert(let offset, _, _): inserted.insert(offset)
            }
        }

        // The slices keep the indices of the whole texts, which the offsets refer to.
        var oldRest = old[...]
        var newRest = new[...]
        while !oldRest.isEmpty || !newRest.isEmpty {
            let isRemoved = removed.contains(oldRest.startIndex)
            let isInserted = inserted.contains(newRest.startIndex)
            switch (isRemoved, isInserted) {
            case (true, true): rows.append(Row(old: oldRest.popFirst(), new: newRest.popFirst(), isChanged: true))
            case (true, false): rows.append(Row(old: oldRest.popFirst(), new: nil, isChanged: true))
            case (false, true): rows.append(Row(old: nil, new: newRest.popFirst(), isChanged: true))
            case (false, false): rows.append(Row(old: oldRest.popFirst(), new: newRest.popFirst(), isChanged: false))
            }
        }
    }
}
