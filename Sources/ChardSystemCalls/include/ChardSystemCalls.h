// System calls that Swift cannot make. This header includes no system header on purpose: Swift would ascribe their
// declarations to this module, and every file that uses them would have to import it.
#pragma once

// Sends bytes without blocking, and with them a descriptor unless that is negative.
long chard_send_descriptor(int socket, const void *bytes, long count, int descriptor);

// Switches user and groups for good. Returns -1 and sets errno on failure.
int chard_become_user(unsigned user, unsigned group, const unsigned *groups, long count);

// Replaces the program, with no signal blocked. Returns only on failure.
void chard_exec(char *const *arguments);
