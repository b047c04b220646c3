//! A stand-in for `libvoidstar.so`, the library through which Antithesis's SDKs report.
//!
//! An SDK that finds this library writes no file, and the stub that images contain discards every
//! record. So a container gets Tribunal's version (`library.rs`) in its place.

/// The path at which the SDKs look for the library.
pub const PATH: &str = "/usr/lib/libvoidstar.so";

/// The library; empty if the build could not compile it.
pub static LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/voidstar.so"));

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    #[test]
    fn each_record_is_a_line_in_the_file_of_the_sdk() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("library.so"), LIBRARY).unwrap();
        let script = "import ctypes\n\
            library = ctypes.CDLL('./library.so')\n\
            for record in b'{}', b'[1]': library.fuzz_json_data(record + b'rest', len(record))\n\
            library.fuzz_get_random.restype = ctypes.c_uint64\n\
            assert library.fuzz_get_random() != library.fuzz_get_random()";

        let mut python = Command::new("python3");
        python.args(["-c", script]).current_dir(folder.path());
        assert!(
            python
                .env("ANTITHESIS_SDK_LOCAL_OUTPUT", "out")
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(
            fs::read_to_string(folder.path().join("out")).unwrap(),
            "{}\n[1]\n"
        );
    }
}
