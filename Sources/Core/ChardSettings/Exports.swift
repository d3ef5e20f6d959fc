// Programs need keys, schedules, the protocol's values, exceptions and states, loggers, and the literals of `CeleryMap`.
@_exported public import CeleryProtocol
@_exported public import ChardConfig
@_exported public import ChardSchedules
@_exported public import Logging
@_exported public import OrderedCollections
