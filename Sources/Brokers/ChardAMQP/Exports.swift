// Released programs import this module for `AMQPError` and `BrokerURL`.
@_exported public import ChardBroker
