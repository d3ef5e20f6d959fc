import ChardIO
import Foundation

/// Dead letters that are probably there for one and the same cause.
package struct DeadGroup: Sendable {
    /// Of task, reason, kind of exception and first line, without what differs from message to message.
    package var fingerprint: String
    package var task: String?
    package var reason: String
    /// The first line of what was said about the newest one.
    package var line: String
    package var count = 0
    package var bytes = 0
    /// Seconds since 1970.
    package var oldest: Double?
    package var newest: Double?
    /// Of the newest.
    package var example: String

    /// The largest first.
    package static func groups(_ letters: [DeadMessage]) -> [DeadGroup] {
        var groups: [String: DeadGroup] = [:]
        for letter in letters {
            let print = letter.fingerprint
            var group =
                groups[print]
                ?? DeadGroup(
                    fingerprint: print,
                    task: letter.task,
                    reason: letter.reason,
                    line: letter.firstLine,
                    example: letter.key
                )
            group.count += 1
            group.bytes &+= letter.size
            if let time = letter.time {
                if time >= group.newest ?? 0 { (group.line, group.example) = (letter.firstLine, letter.key) }
                group.oldest = min(group.oldest ?? time, time)
                group.newest = max(group.newest ?? time, time)
            }
            groups[print] = group
        }
        return groups.values.sorted { ($1.count, $0.fingerprint) < ($0.count, $1.fingerprint) }
    }
}

extension DeadMessage {
    /// Of what was said about it.
    package var firstLine: String {
        String((error ?? argumentsProblem ?? "").split(whereSeparator: \.isNewline).first ?? "").prefix(300).description
    }

    /// `KeyError` of `KeyError('x')` or `KeyError: x`.
    package var exceptionType: String? {
        let name = firstLine.prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." }
        guard let next = firstLine.dropFirst(name.count).first, next == "(" || next == ":",
            name.first?.isUppercase == true
        else { return nil }
        return String(name)
    }

    var causeFingerprint: String {
        let parts = [task ?? "", reason, exceptionType ?? "", Self.normalized(firstLine)]
        return Digest.hex(Digest.sha256(Array(parts.joined(separator: "\u{0}").utf8)).prefix(8))
    }

    /// Why it is there, for a person.
    package var reasonText: String { firstLine.isEmpty ? reason : "\(reason): \(firstLine)" }

    /// Numbers, ids and what stands in quotes differ from message to message.
    static func normalized(_ line: String) -> String {
        var result = ""
        var word = ""
        func flush() {
            let isHex = word.utf8.count >= 8 && word.allSatisfy { $0.isHexDigit || $0 == "-" }
            result += isHex || word.contains(where: \.isNumber) ? "#" : word
            word = ""
        }
        for character in line {
            if character.isLetter || character.isNumber || character == "-" || character == "_" {
                word.append(character)
            } else {
                flush()
                result.append(character)
            }
        }
        flush()
        return result
    }
}
