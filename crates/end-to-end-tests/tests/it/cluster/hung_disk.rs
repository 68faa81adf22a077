//! A disk that hangs: a preloaded library blocks a node's writes and syncs of chosen files.

use std::fs;
use std::path::{Path, PathBuf};

use hyperion_vault_fixtures::prerequisite::command;

use super::Cluster;

/// `SWITCH` is a symbolic link. While it exists, calls block on every file whose path begins with its target.
const LIBRARY: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static int hangs(int fd) {
    char prefix[512], link[32], path[512];
    ssize_t length = readlink(SWITCH, prefix, sizeof prefix);
    if (length <= 0) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path) >= length && memcmp(path, prefix, length) == 0;
}

#define WRAP(type, name, parameters, arguments) \
    type name parameters { \
        static type (*real) parameters; \
        int saved = errno; \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        while (hangs(fd)) usleep(20000); \
        errno = saved; \
        return real arguments; \
    }

WRAP(int, fsync, (int fd), (fd))
WRAP(int, fdatasync, (int fd), (fd))
WRAP(ssize_t, write, (int fd, const void *data, size_t size), (fd, data, size))
WRAP(ssize_t, writev, (int fd, const struct iovec *parts, int count), (fd, parts, count))
WRAP(ssize_t, pwrite64, (int fd, const void *data, size_t size, off64_t at), (fd, data, size, at))
"#;

/// The disk works again when this is dropped.
pub(super) struct HungDisk(PathBuf);

impl Drop for HungDisk {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl Cluster {
    /// Makes every node load the library from its next start.
    pub(super) fn allow_hung_disks(&mut self) {
        for node in self.nodes.values_mut() {
            let source = node.home().join("hung_disk.c");
            let library = source.with_extension("so");
            fs::write(&source, LIBRARY).unwrap();
            let mut compiler = command("cc");
            compiler.arg(format!("-DSWITCH=\"{}\"", switch(node.home()).display()));
            compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]).arg("-ldl");
            assert!(compiler.status().unwrap().success());
            node.set("LD_PRELOAD", library.to_str().unwrap());
        }
    }

    /// Hangs the files in the node's data directory whose relative paths begin with `prefix`, which may be empty.
    pub(super) fn hang_disk(&self, id: u64, prefix: &str) -> HungDisk {
        let node = &self.nodes[&id];
        let files = node.data_dir().canonicalize().unwrap().join(prefix);
        std::os::unix::fs::symlink(files, switch(node.home())).unwrap();
        HungDisk(switch(node.home()))
    }
}

fn switch(home: &Path) -> PathBuf {
    home.join("hung")
}
