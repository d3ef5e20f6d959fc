#include "ChardSystemCalls.h"

#include <grp.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

long chard_send_descriptor(int socket, const void *bytes, long count, int descriptor) {
  struct iovec part = {(void *)bytes, (size_t)count};
  union { char space[CMSG_SPACE(sizeof(int))]; struct cmsghdr alignment; } control = {0};
  struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
  if (descriptor >= 0) {
    message.msg_control = &control;
    message.msg_controllen = sizeof control;
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    header->cmsg_len = CMSG_LEN(sizeof(int));
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(header), &descriptor, sizeof(int));
  }
  return sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

// The groups first: changing them needs the privileges that setuid gives up.
int chard_become_user(unsigned user, unsigned group, const unsigned *groups, long count) {
  return setgroups((size_t)count, groups) < 0 || setgid(group) < 0 ? -1 : setuid(user);
}

// Swift's threads block all signals, and the new program would inherit that.
void chard_exec(char *const *arguments) {
  sigset_t none;
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &none, 0);
  execvp(arguments[0], arguments);
}
