#pragma once
// Debian keeps libpq's header in a folder of its own, which only pkg-config names.
#if __has_include(<libpq-fe.h>)
#include <libpq-fe.h>
#else
#include <postgresql/libpq-fe.h>
#endif
