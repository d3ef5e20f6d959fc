import CeleryProtocol
import OrderedCollections

/// The fields that identify the software in every heartbeat (`celery/worker/state.py` `SOFTWARE_INFO`).
package enum SoftwareInfo {
    package static let fields: CeleryMap = [
        "sw_ident": "chard",
        "sw_ver": .string(ChardVersion.current),
        "sw_sys": "Linux",
    ]
}
