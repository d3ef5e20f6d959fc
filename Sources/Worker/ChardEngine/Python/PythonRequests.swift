import CeleryProtocol
import Foundation
import OrderedCollections

extension TaskInfo {
    /// The data from which the app's main process builds a `Request` for `celery.worker.state`.
    package func forPython(_ message: TaskMessage, run: TaskRun?) -> CeleryValue {
        let raw = PythonMessage(RawMessage(message), message.deliveryInfo)
        var fields: [UInt8] = []
        raw.writeJSON(into: &fields)
        return [
            "info": one(message, run: run, safe: true),
            "fields": .string(String(decoding: fields, as: UTF8.self)),
            "body": .string(Data(raw.body).base64EncodedString()),
        ]
    }
}
