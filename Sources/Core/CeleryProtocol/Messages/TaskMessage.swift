import OrderedCollections

/// One task message in protocol 2's terms, whatever it came as (protocol 1, 2 or hybrid).
///
/// Immutable. It keeps the bytes it was decoded from, shared with the other messages of its batch, so that nothing is
/// copied before it is needed; what is seldom asked for (`argsRepr`, `customHeaders`, …) is read from them each time.
public final class TaskMessage: Sendable {
    /// The dialect a message came in.
    public enum ProtocolVersion: Int, Sendable {
        /// Everything in the body.
        case one = 1
        /// Metadata in the headers, `[args, kwargs, embed]` in the body.
        case two = 2
        /// Protocol 2's headers and protocol 1's body.
        case hybrid = 12
    }

    public let id: String
    /// The name under which the task is registered.
    public let task: String
    /// What `shadow` calls the task in logs and events, nil if nothing.
    public let shadow: String?
    public let rootID: String?
    public let parentID: String?
    public let group: String?
    public let groupIndex: Int?
    /// How often it was tried before; never negative.
    public let retries: Int
    public let eta: Timestamp?
    public let expires: Timestamp?
    /// Seconds.
    public let hardTimeLimit: Double?
    /// Seconds.
    public let softTimeLimit: Double?
    /// Overrides the task's own option; nil where the message says nothing.
    public let ignoreResult: Bool?
    /// Whether its sender may have sent it before: Chard's header `x-chard-again`.
    public let isAgain: Bool
    /// False if `replacedTaskNesting` is known to be 0. Every task needs that for its identity.
    let mayBeReplacement: Bool
    public static let againHeader = "x-chard-again"
    /// Monitors know of the message, though it was put off: Chard's header `x-chard-told`.
    public static let toldHeader = "x-chard-told"
    /// The text of the header `x-chard-token`; empty if there is none.
    let tokenRange: Range<Int>
    /// 0 if the message has none.
    public let priority: UInt8
    public let contentType: ContentType
    public let correlationID: String?
    public let protocolVersion: ProtocolVersion
    /// Whether only Python can read the payload, such as a pickle; `body` is then empty.
    package let isOpaque: Bool
    public let body: TaskBody
    public let deliveryInfo: DeliveryInfo

    let bytes: [UInt8]
    let propertiesRange: Range<Int>
    let headersRange: Range<Int>
    /// The payload as it came.
    let bodyRange: Range<Int>
    let replyToRange: Range<Int>?
    /// Where the printed arguments stand, if that is known already.
    let argsReprRange: Range<Int>?
    let kwargsReprRange: Range<Int>?
    /// All headers where they are not those of the AMQP table: protocol 1 and hybrid messages.
    let legacyHeaders: CeleryMap?

    /// Bytes of the payload as it came.
    package var payloadSize: Int { bodyRange.count }

    /// The name to show: `shadow`, else `task`.
    public var name: String { shadow ?? task }

    /// A message of the general path.
    init(
        _ headers: TaskHeaders,
        id: String,
        task: String,
        source: MessageSource,
        body: TaskBody,
        version: ProtocolVersion,
        legacyHeaders: CeleryMap?,
        isOpaque: Bool = false
    ) {
        self.isOpaque = isOpaque
        self.id = id
        self.task = task
        shadow = headers.shadow
        rootID = headers.rootID
        parentID = headers.parentID
        group = headers.group
        groupIndex = headers.groupIndex
        retries = headers.retries
        eta = headers.eta
        expires = headers.expires
        hardTimeLimit = headers.hardTimeLimit
        softTimeLimit = headers.softTimeLimit
        ignoreResult = headers.ignoreResult
        isAgain = headers.isAgain
        mayBeReplacement = true
        tokenRange = RawHeaders(source.bytes, table: source.raw.headers).range(ofText: Self.tokenHeader) ?? 0..<0
        priority = source.raw.priority ?? 0
        contentType = source.contentType
        correlationID = source.text(source.raw.correlationID)
        protocolVersion = version
        self.body = body
        deliveryInfo = source.deliveryInfo
        bytes = source.bytes
        propertiesRange = source.properties
        headersRange = source.raw.headers ?? 0..<0
        bodyRange = source.body
        replyToRange = source.raw.replyTo
        argsReprRange = nil
        kwargsReprRange = nil
        self.legacyHeaders = legacyHeaders
    }

    /// A message of the fast path.
    init(
        plain headers: PlainHeaders,
        eta: Timestamp?,
        expires: Timestamp?,
        body: TaskBody,
        source: borrowing MessageSource
    ) {
        let bytes = source.bytes
        let id = AMQPTable.text(bytes, headers.id)
        let span = bytes.span
        func text(_ range: Range<Int>) -> String? {
            if range.isEmpty { return nil }
            return Self.equal(span, range, headers.id) ? id : AMQPTable.text(bytes, range)
        }
        self.id = id
        task = AMQPTable.text(bytes, headers.task)
        shadow = text(headers.shadow)
        rootID = text(headers.rootID)
        parentID = text(headers.parentID)
        group = text(headers.group)
        groupIndex = headers.groupIndex
        retries = headers.retries
        self.eta = eta
        self.expires = expires
        hardTimeLimit = headers.hardTimeLimit
        softTimeLimit = headers.softTimeLimit
        ignoreResult = headers.ignoreResult
        isAgain = headers.isAgain
        mayBeReplacement = headers.mayBeReplacement
        tokenRange = headers.token
        priority = source.raw.priority ?? 0
        contentType = .json
        correlationID = text(source.raw.correlationID ?? 0..<0)
        protocolVersion = .two
        isOpaque = false
        self.body = body
        deliveryInfo = source.deliveryInfo
        self.bytes = bytes
        propertiesRange = source.properties
        headersRange = source.raw.headers ?? 0..<0
        bodyRange = source.body
        replyToRange = source.raw.replyTo
        argsReprRange = headers.argsRepr
        kwargsReprRange = headers.kwargsRepr
        legacyHeaders = nil
    }
}
