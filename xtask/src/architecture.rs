//! The supported architectures, and the tools that build and run their programs on this machine.
//!
//! The cross tools have the names and places that Debian gives them.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::subprocess::{cargo, on_path, run_quiet, run_shown};

/// Names a rustc for the other architecture, such as that of a distribution, where rustup cannot add the target.
const CROSS_RUSTC: &str = "CAIRN_CROSS_RUSTC";

/// Released programs run on glibc 2.N, as in RHEL 8, Debian 10 and the wheels of `manylinux_2_28`.
pub(crate) const RELEASE_GLIBC: u32 = 28;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Architecture {
    /// The name in Rust, GCC and qemu.
    pub(crate) name: &'static str,
    pub(crate) debian_name: &'static str,
    /// `e_machine` in elf(5).
    elf_machine: u16,
}

impl Architecture {
    pub(crate) const ALL: [Self; 2] = [
        Self {
            name: "x86_64",
            debian_name: "amd64",
            elf_machine: 62,
        },
        Self {
            name: "aarch64",
            debian_name: "arm64",
            elf_machine: 183,
        },
    ];

    /// Reads the header of a program. Returns `None` for any other architecture or kind of file.
    pub(crate) fn of_program(path: &Path) -> Result<Option<Self>, String> {
        let mut header = Vec::new();
        let read = File::open(path).and_then(|file| file.take(20).read_to_end(&mut header));
        read.map_err(|why| format!("{}: {why}", path.display()))?;
        Ok(Self::ALL.into_iter().find(|architecture| {
            let machine = architecture.elf_machine.to_le_bytes();
            header.starts_with(b"\x7fELF") && header.get(18..) == Some(machine.as_slice())
        }))
    }

    pub(crate) fn toolchain(self) -> Toolchain {
        if self.name == std::env::consts::ARCH {
            Toolchain::Native
        } else {
            Toolchain::Cross(self)
        }
    }

    /// Like [`Toolchain::build`], but for the glibc of releases instead of that of this machine. Zig compiles and links.
    pub(crate) fn build_portable(
        self,
        profile: &str,
        root: &Path,
        target: &Path,
    ) -> Result<PathBuf, String> {
        let mut command = cargo();
        command.args([
            "zigbuild",
            "--locked",
            "--profile",
            profile,
            "--package",
            "cairn",
        ]);
        command.arg(format!("--target={}.2.{RELEASE_GLIBC}", self.triple()));
        if self.toolchain() != Toolchain::Native {
            command.env("RUSTC", cross_rustc());
        }
        if !run_shown(&mut command, root).success {
            return Err(format!("the program cannot be compiled for {}", self.name));
        }
        Ok(target.join(self.triple()).join(profile).join("cairn"))
    }

    fn triple(self) -> String {
        format!("{}-unknown-linux-gnu", self.name)
    }

    /// The folder with the C library for cross builds.
    pub(crate) fn sysroot(self) -> String {
        format!("/usr/{}-linux-gnu", self.name)
    }

    fn emulator(self) -> String {
        format!("qemu-{}", self.name)
    }
}

/// How this machine builds and runs the programs of an architecture.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Toolchain {
    Native,
    Cross(Architecture),
}

impl Toolchain {
    pub(crate) fn architecture_name(self) -> &'static str {
        match self {
            Self::Native => std::env::consts::ARCH,
            Self::Cross(architecture) => architecture.name,
        }
    }

    /// The command for a tool of GCC or binutils.
    pub(crate) fn tool(self, tool: &str) -> String {
        match self {
            Self::Native => tool.to_owned(),
            Self::Cross(architecture) => format!("{}-linux-gnu-{tool}", architecture.name),
        }
    }

    /// The words that precede a program on a command line.
    pub(crate) fn runner(self) -> Vec<String> {
        match self {
            Self::Native => Vec::new(),
            Self::Cross(architecture) => vec![
                architecture.emulator(),
                "-L".to_owned(),
                architecture.sysroot(),
            ],
        }
    }

    /// Prepares a run of a built program.
    pub(crate) fn command(self, program: &Path) -> Command {
        let runner = self.runner();
        let Some((emulator, options)) = runner.split_first() else {
            return Command::new(program);
        };
        let mut command = Command::new(emulator);
        command.args(options).arg(program);
        command
    }

    /// Prepares `cargo build` or `cargo test`.
    pub(crate) fn cargo(self, subcommand: &str) -> Command {
        let mut command = cargo();
        command.args([subcommand, "--locked"]);
        if let Self::Cross(architecture) = self {
            let triple = architecture.triple();
            let prefix = format!("CARGO_TARGET_{}", triple.to_uppercase().replace('-', "_"));
            command.args(["--target", &triple]);
            command.env("RUSTC", cross_rustc());
            command.env(format!("{prefix}_LINKER"), self.tool("gcc"));
            command.env(format!("{prefix}_RUNNER"), self.runner().join(" "));
        }
        command
    }

    /// Compiles `cairn` and returns its path below cargo's folder `target`.
    pub(crate) fn build(
        self,
        profile: &str,
        root: &Path,
        target: &Path,
    ) -> Result<PathBuf, String> {
        let mut command = self.cargo("build");
        command.args(["--profile", profile, "--package", "cairn"]);
        if !run_shown(&mut command, root).success {
            return Err(format!(
                "the program cannot be compiled for {}",
                self.architecture_name()
            ));
        }
        let folder = match self {
            Self::Native => target.to_owned(),
            Self::Cross(architecture) => target.join(architecture.triple()),
        };
        Ok(folder.join(profile).join("cairn"))
    }

    /// Says what to install if programs cannot be linked, stripped or run.
    pub(crate) fn check_tools(self) -> Result<(), String> {
        let Self::Cross(architecture) = self else {
            return Ok(());
        };
        let mut missing = vec![
            self.tool("gcc"),
            self.tool("strip"),
            architecture.emulator(),
        ];
        missing.retain(|program| on_path(program).is_none());
        let library = format!("{}/lib/libc.so", architecture.sysroot());
        if !Path::new(&library).exists() {
            missing.push(library);
        }
        if missing.is_empty() {
            return Ok(());
        }
        Err(format!(
            "cannot find {}; on Debian, run `apt-get install gcc-{}-linux-gnu libc6-dev-{}-cross qemu-user`",
            missing.join(", "),
            architecture.name.replace('_', "-"),
            architecture.debian_name
        ))
    }

    /// Says what to install if rustc lacks the standard library.
    pub(crate) fn check_rust(self, root: &Path) -> Result<(), String> {
        let Self::Cross(architecture) = self else {
            return Ok(());
        };
        let triple = architecture.triple();
        let mut rustc = Command::new(cross_rustc());
        rustc.args(["--print", "target-libdir", "--target", &triple]);
        let printed = run_quiet(&mut rustc, root).output;
        if printed.lines().any(|folder| Path::new(folder).is_dir()) {
            return Ok(());
        }
        Err(format!(
            "rustc lacks a target; run `rustup target add {triple}`, or set {CROSS_RUSTC} to a rustc with that target"
        ))
    }
}

fn cross_rustc() -> OsString {
    let mut named = [CROSS_RUSTC, "RUSTC"]
        .into_iter()
        .filter_map(std::env::var_os);
    named
        .find(|name| !name.is_empty())
        .unwrap_or_else(|| "rustc".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_of_a_program_selects_its_toolchain() {
        let own = Architecture::of_program(&std::env::current_exe().unwrap());
        assert_eq!(own.unwrap().unwrap().toolchain(), Toolchain::Native);
        for other in ["/dev/null", "/dev/zero", env!("CARGO_MANIFEST_PATH")] {
            assert_eq!(Architecture::of_program(Path::new(other)), Ok(None));
        }
    }

    #[test]
    fn a_missing_toolchain_says_what_to_install() {
        let toolchain = Toolchain::Cross(Architecture {
            name: "no_such",
            debian_name: "none",
            elf_machine: 0,
        });
        let why = toolchain.check_tools().unwrap_err();
        assert!(
            why.contains("gcc-no-such-linux-gnu libc6-dev-none-cross"),
            "{why}"
        );
        let why = toolchain.check_rust(Path::new(".")).unwrap_err();
        assert!(why.contains("rustup target add no_such-unknown"), "{why}");
    }
}
