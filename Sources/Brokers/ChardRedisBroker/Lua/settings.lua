-- The settings of one broker. The values here are examples, which `RedisScripts` replaces with the broker's own.

-- The start of every key, and the start of the keys that only Chard uses.
local key_prefix = ''
local own_prefix = 'chard:broker:'

-- A queue has one list for each priority step. A list's name is the queue's name and one of the suffixes.
local separator = ':'
local priority_suffixes = {'', ':3', ':6', ':9'}

-- Celery's hash of unacknowledged messages, and its index by time. `store_name` names both, unless they have Celery's
-- default names.
local unacked_key = 'unacked'
local unacked_index_key = 'unacked_index'
local store_name = ''

-- The start of the channels on which sessions learn that they should look at a queue.
local wake_channel_prefix = 'chard.wake.'

-- The milliseconds for which a lease lasts without a renewal.
local lease_time = 10000
