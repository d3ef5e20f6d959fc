@_exported public import ChardBroker
