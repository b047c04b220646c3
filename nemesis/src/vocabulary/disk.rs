//! Calls on files, the errors with which they fail, and damage to files.

words! {
    /// A system call of a node on its files.
    #[derive(Default)]
    DiskCall, "a call", {
        /// Makes written data durable.
        #[default]
        Sync = "sync",
        /// Writes data.
        Write = "write",
        /// Reads data.
        Read = "read",
    }
}

words! {
    /// The error with which system calls on files fail.
    DiskError, "an error", {
        /// Every call fails with EIO: the disk is broken.
        Eio = "eio",
        /// One call fails with EIO.
        EioOnce = "eio-once",
        /// Every call fails with ENOSPC: the disk is full.
        Enospc = "enospc",
        /// One call fails with ENOSPC.
        EnospcOnce = "enospc-once",
    }
}

words! {
    /// Damage to a file.
    Damage, "a damage", {
        /// Some bits of the file are flipped.
        Flip = "flip",
        /// The end of the file is cut off.
        Cut = "cut",
        /// The file is deleted.
        Delete = "delete",
        /// The node gets an empty data folder, as with a new disk.
        Wipe = "wipe",
    }
}
