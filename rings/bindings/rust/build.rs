// SPDX-License-Identifier: Apache-2.0
//! Finds libpetalith.a. Programs link it statically, so they start without a search path.

use std::path::{Path, PathBuf};
use std::process::{exit, Command};
use std::{env, fs};

const ARCHIVE: &str = "libpetalith.a";

fn variable(name: &str) -> Option<PathBuf> {
    println!("cargo:rerun-if-env-changed={name}");
    env::var_os(name)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from)
}

fn folders_of_pkg_config() -> Result<Vec<PathBuf>, String> {
    for name in ["PATH", "LIBDIR", "SYSROOT_DIR"] {
        variable(&format!("PKG_CONFIG_{name}"));
    }
    let wanted = format!("petalith >= {}", env!("CARGO_PKG_VERSION"));
    let output = Command::new(variable("PKG_CONFIG").unwrap_or_else(|| "pkg-config".into()))
        .args(["--libs-only-L", &wanted])
        .env("PKG_CONFIG_ALLOW_SYSTEM_LIBS", "1")
        .output()
        .map_err(|error| format!("cannot run pkg-config: {error}"))?;
    if !output.status.success() {
        return Err(format!("pkg-config does not find {wanted}"));
    }
    // A space in a path comes with a backslash.
    Ok(format!(" {}", String::from_utf8_lossy(&output.stdout))
        .split(" -L")
        .skip(1)
        .map(|folder| folder.trim().replace("\\ ", " ").into())
        .collect())
}

/// The client needs GnuTLS and jansson, so it stays a shared library. Its handles of actors belong
/// to the shared libpetalith, so the program must use that one, too.
fn link_shared(name: &str, folders: &[PathBuf], out: &Path) -> Result<(), String> {
    let file = format!("lib{name}.so");
    // A build folder has some libraries in sub-folders.
    let library = folders
        .iter()
        .flat_map(|folder| ["", "fabric", "fabric/client"].map(|sub| folder.join(sub).join(&file)))
        .find(|path| path.is_file())
        .ok_or_else(|| format!("the feature queues needs {file}, which is not in {folders:?}"))?;
    let _ = fs::remove_file(out.join(&file));
    // Unlike a symbolic link, a linker script keeps the library's $ORIGIN, by which GNU ld finds
    // its dependencies.
    fs::write(
        out.join(&file),
        format!("INPUT(\"{}\")\n", library.display()),
    )
    .map_err(|error| format!("cannot link to {}: {error}", library.display()))?;
    println!("cargo:rustc-link-lib=dylib={name}");
    Ok(())
}

fn link() -> Result<(), String> {
    let folders = match variable("PETALITH_LIB_DIR") {
        Some(folder) => vec![folder],
        None => folders_of_pkg_config()?,
    };
    // A folder of our own keeps the other libraries of those out of the linker's search.
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    println!("cargo:rustc-link-search=native={}", out.display());
    if env::var_os("CARGO_FEATURE_QUEUES").is_some() {
        link_shared("petalith-client", &folders, &out)?;
        link_shared("petalith-node", &folders, &out)?;
        return link_shared("petalith", &folders, &out);
    }
    let archive = folders
        .iter()
        .map(|folder| folder.join(ARCHIVE))
        .find(|path| path.is_file())
        .ok_or_else(|| format!("there is no {ARCHIVE} in {folders:?}"))?;
    fs::read(&archive)
        .and_then(|bytes| fs::write(out.join(ARCHIVE), bytes))
        .map_err(|error| format!("cannot copy {}: {error}", archive.display()))?;
    println!("cargo:rerun-if-changed={}", archive.display());
    println!("cargo:rustc-link-lib=static=petalith");
    Ok(())
}

fn main() {
    if let Err(why) = link() {
        eprintln!(
            "petalith: {why}. Install the C library, or set PETALITH_LIB_DIR to the absolute path \
             of the folder that has {ARCHIVE}."
        );
        exit(1);
    }
}
