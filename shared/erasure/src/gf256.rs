//! The field GF(2^8) with the polynomial x^8 + x^4 + x^3 + x^2 + 1 (0x11d), and linear maps over
//! long slices.
//!
//! ```text
//!             input 0   input 1  ..  input k-1        each block of columns is read once and
//!               │c00      │c01          │c0k          multiplied into up to four outputs in registers
//!  output 0  =  ·    xor  ·    xor ..   ·
//!  output 1  =  c10  xor  c11  xor ..   c1k
//! ```
//!
//! A [`Kernel`] is an implementation of such a map. The [portable](Kernel::portable) one multiplies
//! with a table. The others use the vector units of the machine. All give the same bytes.

mod linear_map;
mod portable;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
#[allow(
    unsafe_code,
    reason = "vector loads, stores and calls that need a CPU feature; the crate's only unsafe code"
)]
mod simd;
mod tables;

pub(crate) use linear_map::LinearMap;

/// The product a · b.
#[must_use]
pub fn multiply(a: u8, b: u8) -> u8 {
    tables::row(a)
        .get(usize::from(b))
        .copied()
        .unwrap_or_default()
}

/// The inverse 1 / a, or `None` for 0.
#[must_use]
pub fn inverse(a: u8) -> Option<u8> {
    (1..=u8::MAX).find(|b| multiply(a, *b) == 1)
}

/// The power a^n, where 0^0 is 1.
#[must_use]
pub fn power(a: u8, n: usize) -> u8 {
    (0..n).fold(1, |product, _| multiply(product, a))
}

/// An implementation of linear maps. There are only values for kernels that this machine supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kernel(Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Portable,
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    Simd(simd::Simd),
}

impl Kernel {
    /// The fastest kernel of this machine.
    #[must_use]
    pub fn best() -> Self {
        Self::available()
            .first()
            .copied()
            .unwrap_or(Self::portable())
    }

    /// The kernel in plain Rust, which looks products up in a table. It runs on all machines.
    #[must_use]
    pub fn portable() -> Self {
        Self(Kind::Portable)
    }

    /// All kernels of this machine, the fastest first and the portable one last.
    #[must_use]
    pub fn available() -> Vec<Self> {
        let mut kernels = Vec::new();
        #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
        kernels.extend(
            simd::Simd::detect()
                .into_iter()
                .map(|simd| Self(Kind::Simd(simd))),
        );
        kernels.push(Self::portable());
        kernels
    }

    /// The name in measurements and test messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self.0 {
            Kind::Portable => "portable",
            #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
            Kind::Simd(simd) => simd.name(),
        }
    }
}

#[cfg(test)]
mod tests;
