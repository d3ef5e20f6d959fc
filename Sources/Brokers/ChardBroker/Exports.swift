@_exported public import ChardSettings
