import OrderedCollections
import Testing

@testable import CeleryProtocol

struct ReceivedEventTests {
    @Test(
        arguments: [([1, "two"], nil, true), ([], "parent", true), (["a \"quote\" and \\"], nil, false)]
            as [([CeleryValue], String?, Bool)]
    )
    func theShortcutWritesTheSameBytes(args: [CeleryValue], parent: String?, isUsual: Bool) throws {
        var draft = TaskMessage.Draft(id: "id-\u{e9}", task: "math.add", args: args, kwargs: ["y": 2], origin: "me")
        draft.parentID = parent
        let sent = try draft.publication(routingKey: "q", now: Timestamp(microsecondsSince1970: 0))
        let message = try TaskMessage.decode(
            properties: 0..<sent.properties.count,
            body: sent.properties.count..<sent.properties.count + sent.body.count,
            in: sent.properties + sent.body,
            deliveryInfo: DeliveryInfo(exchange: "", routingKey: "q", redelivered: false)
        )
        #expect(EventFormat.isUsual(message) == isUsual)
        guard isUsual else { return }
        var task = TaskEvent.Description(
            name: message.name,
            args: message.argsRepr,
            kwargs: message.kwargsRepr,
            rootID: message.rootID,
            parentID: message.parentID,
            retries: 0
        )
        task.queue = "q"
        var short = [UInt8]()
        var general = [UInt8]()
        let format = EventFormat(hostname: "w@h", utcoffset: 0, pid: 1)
        let now = Int64(1_800_000_000_012_305)
        format.writeReceived(message, queue: "q", clock: 12, now: now, into: &short)
        format.write(.received(task), id: message.id, clock: 12, now: now, into: &general)
        #expect(String(decoding: short, as: UTF8.self) == String(decoding: general, as: UTF8.self))
        #expect(String(decoding: short, as: UTF8.self).contains("1800000000.012305"))
    }
}
