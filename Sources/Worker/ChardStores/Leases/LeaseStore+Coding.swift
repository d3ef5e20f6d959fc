import CeleryProtocol
import ChardClient
import ChardRedis

/// The arguments and replies of `LeaseScripts` that are more than one plain value.
extension LeaseStore {
    /// A message's origin as `lease_take.lua` takes it. The numbers are 0 unless the message is a copy.
    struct OriginArguments {
        let name: String
        private(set) var copyFence = 0
        private(set) var copyStarts = 0

        init(_ origin: Lease.Origin) {
            switch origin {
            case .new:
                name = "new"
            case .redelivered:
                name = "redelivered"
            case .resent:
                name = "resent"
            case .copy(let fence, let starts):
                name = "copy"
                copyFence = fence
                copyStarts = starts
            }
        }
    }

    /// The reply of `lease_take.lua`. An expiry is in milliseconds of Redis's clock.
    enum TakeReply {
        case taken(fence: Int, starts: Int, expiry: Int, isIDReused: Bool)
        /// The reply has the holder's expiry if the lease is in use.
        case denied(Lease.Acquisition, holderExpiry: Int?)

        /// The reply's first number. Any other number means that the lease is busy.
        private enum Status: Int {
            case taken = 1
            case succeeded = 0
            case duplicate = -1
            case tooManyStarts = -2
        }

        init(_ reply: RedisValue) {
            let numbers = reply.array?.compactMap(\.integer) ?? []
            let status = numbers.first.flatMap(Status.init(rawValue:))
            switch status {
            case .taken where numbers.count == 5:
                self = .taken(fence: numbers[1], starts: numbers[2], expiry: numbers[3], isIDReused: numbers[4] == 1)
            case .succeeded:
                self = .denied(.hasSucceeded, holderExpiry: nil)
            case .tooManyStarts where numbers.count == 2:
                self = .denied(.tooManyStarts(numbers[1]), holderExpiry: nil)
            default:
                let holderExpiry = numbers.count == 2 ? numbers[1] : nil
                self = .denied(status == .duplicate ? .isDuplicate : .isBusy, holderExpiry: holderExpiry)
            }
        }
    }

    /// The reply of `LeaseScripts.renew`.
    enum RenewReply {
        case renewed(expiry: Int)
        /// The lease has another holder, or has ended.
        case lost
        /// Redis has no such lease.
        case unknown

        init(_ reply: RedisValue) {
            switch reply.integer {
            case -1: self = .unknown
            case 0, nil: self = .lost
            case .some(let expiry): self = .renewed(expiry: expiry)
            }
        }
    }
}

extension Lease.Claim {
    /// The first number in a reply of `lease_claim.lua`. Any other number means that there is nothing to publish.
    private enum Status: Int {
        /// The fence, the starts, the message's properties, its body and the worker follow.
        case claimed = 1
        /// The expiry follows.
        case notLapsed = 0
    }

    init(reply: RedisValue) {
        let values = reply.array ?? []
        switch values.first?.integer.flatMap(Status.init(rawValue:)) {
        case .claimed where values.count == 6:
            let message = Lease.Message(properties: values[3].bytes ?? [], body: values[4].bytes ?? [])
            let numbers = values.compactMap(\.integer)
            self = .claimed(fence: numbers[1], starts: numbers[2], message, worker: values[5].text ?? "")
        case .notLapsed where values.count == 2:
            self = .notLapsed(expiry: values[1].integer ?? 0)
        default:
            self = .nothing
        }
    }
}
