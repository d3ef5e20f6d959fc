import Foundation

/// Reads the announcements of one subscription, and drops those of other apps.
///
/// Pub/Sub ignores database numbers, so an announcement names its database as `db`. Apps share the channels of former keys,
/// so it also has its app's mark as `app`. The announcement of a bulk creation is not JSON, so these two fields are
/// published in a message directly before it. Earlier releases send neither, so their announcements always count.
struct ChangeReader: Sendable {
    private struct Origin: Decodable {
        var db: Int?
        var app: String?
    }

    private let kind: StateKind
    /// Precedes the channel's name.
    let prefix: String
    private let database: Int
    /// Nil if every app on this channel has the same keys.
    private let mark: String?
    /// Set if the last message was the origin of another app's bulk creation.
    private var skipsNextBulk = false

    init(_ kind: StateKind, prefix: String, database: Int, mark: String?) {
        self.kind = kind
        self.prefix = prefix
        self.database = database
        self.mark = mark
    }

    mutating func changes(on channel: [UInt8], _ payload: [UInt8]) -> [StateChange] {
        let name = String(decoding: channel.dropFirst(prefix.utf8.count), as: UTF8.self)
        guard name.utf8.starts(with: kind.frame.prefix.utf8) else { return [] }

        var isForeign = skipsNextBulk && name == kind.bulkChannel
        skipsNextBulk = false
        if payload.first == UInt8(ascii: "{"), let origin = try? JSONDecoder().decode(Origin.self, from: Data(payload))
        {
            let isOfOtherDatabase = (origin.db ?? database) != database
            let isOfOtherApp = mark != nil && origin.app != nil && origin.app != mark
            isForeign = isOfOtherDatabase || isOfOtherApp
            skipsNextBulk = isForeign && name == kind.bulkChannel
        }
        return isForeign ? [] : StateChange.all(kind: kind, channel: name, payload: payload)
    }
}
