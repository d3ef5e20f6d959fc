import Foundation

/// A key of Consul's store and what it holds.
package struct ConsulEntry: Sendable, Hashable, Decodable {
    package var key: String
    package var value: [UInt8]
    /// The session that holds its lock.
    package var session: String?
    /// Grows with each change of it.
    package var modifyIndex: UInt64

    package var text: String { String(decoding: value, as: UTF8.self) }

    enum CodingKeys: String, CodingKey {
        case key = "Key"
        case value = "Value"
        case session = "Session"
        case modifyIndex = "ModifyIndex"
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        key = try container.decode(String.self, forKey: .key)
        // An empty value is null.
        value = Array(try container.decodeIfPresent(Data.self, forKey: .value) ?? Data())
        session = try container.decodeIfPresent(String.self, forKey: .session)
        modifyIndex = try container.decode(UInt64.self, forKey: .modifyIndex)
    }
}
