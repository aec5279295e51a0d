// Plays a busy machine: other threads enter the TLS library only while the process exits, or after a
// second if it waits for them.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

static atomic_bool is_exiting;
static _Thread_local int waited_ms;

int pthread_once(pthread_once_t *once, void (*run)(void)) {
  char name[16] = "";
  pthread_getname_np(pthread_self(), name, sizeof name);
  if (strncmp(name, "tokio", 5) == 0) {
    for (; !is_exiting && waited_ms < 1000; waited_ms++) usleep(1000);
  }
  return ((int (*)(pthread_once_t *, void (*)(void)))dlsym(RTLD_NEXT, "pthread_once"))(once, run);
}

// This runs after the destructors of the program.
__attribute__((destructor)) static void linger(void) {
  is_exiting = 1;
  usleep(200000);
}
