// SPDX-License-Identifier: Apache-2.0
use crate::error::error;
use crate::sys;
use std::any::type_name;
use std::mem::{align_of, size_of, size_of_val};
use std::{io, slice};

/// A type that is nothing but its bytes. [`plain!`](crate::plain!) defines one without `unsafe`.
///
/// # Safety
/// The type has no padding, no pointers and no cells, and each bit pattern is a valid value.
pub unsafe trait Plain: Copy + 'static {
    /// numpy's description of one element, and the number of elements.
    #[doc(hidden)]
    fn layout() -> (String, usize) {
        ("'|u1'".into(), size_of::<Self>())
    }
}

/// One entry of numpy's `dtype.descr`.
pub fn describe_field<T: Plain>(name: &str) -> String {
    let (element, count) = T::layout();
    if size_of::<T>() == 0 {
        return String::new();
    }
    format!(
        "('{}',{element},({count},)),",
        name.trim_start_matches("r#")
    )
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        unsafe impl Plain for $number {
            fn layout() -> (String, usize) {
                let order = if cfg!(target_endian = "big") { '>' } else { '<' };
                (format!("'{order}{}{}'", &stringify!($number)[..1], size_of::<Self>()), 1)
            }
        }
    )*};
}
numbers!(u8 u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64);

// SAFETY: an array has no gaps between its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {
    fn layout() -> (String, usize) {
        let (element, count) = T::layout();
        (element, count * N)
    }
}

/// Defines a struct with the layout of C that is `Copy` and [`Plain`].
///
/// All fields must be [`Plain`], and padding must be written as a field. In a channel's
/// [`Type`](crate::Type), a field whose name begins with `_` matches the padding of C.
///
/// ```compile_fail,E0080
/// petalith::plain! { struct Gap { side: u8, price: f64 } }
/// ```
///
/// ```compile_fail,E0277
/// petalith::plain! { struct Flag { is_set: bool } }
/// ```
#[macro_export]
macro_rules! plain {
    (
        $(#[$outer:meta])* $open:vis struct $name:ident {
            $($(#[$inner:meta])* $shown:vis $field:ident: $kind:ty),* $(,)?
        }
    ) => {
        $(#[$outer])*
        #[repr(C)]
        #[derive(Clone, Copy)]
        $open struct $name { $($(#[$inner])* $shown $field: $kind),* }

        const _: () = {
            const fn size<T: $crate::Plain>() -> usize {
                ::core::mem::size_of::<T>()
            }
            // An attribute may have removed a field or changed the struct; the pattern sees that.
            let _ = |$name { $($field),* }: $name| { $(let _: $kind = $field;)* };
            ::core::assert!(size::<$name>() == 0 $(+ size::<$kind>())*, "the struct has padding");
        };
        // SAFETY: all fields are Plain, and fill the struct.
        unsafe impl $crate::Plain for $name {
            fn layout() -> (::std::string::String, usize) {
                let fields: &[::std::string::String] =
                    &[$($crate::describe_field::<$kind>(::core::stringify!($field))),*];
                (::std::format!("[{}]", fields.concat()), 1)
            }
        }
    };
}

/// The bytes of a value, to send them.
pub fn bytes_of<T: Plain>(value: &T) -> &[u8] {
    // SAFETY: a Plain value has no uninitialised bytes.
    unsafe { slice::from_raw_parts((value as *const T).cast(), size_of_val(value)) }
}

#[cold]
fn misfit<T>(bytes: &[u8], how_many: &str) -> io::Error {
    let (name, size, align) = (type_name::<T>(), size_of::<T>(), align_of::<T>());
    if bytes.as_ptr() as usize & (align - 1) != 0 && align > 16 {
        let advice = "open the channel with Options::typed or Options::alignment";
        return error(
            sys::EBADMSG,
            format!("{name} must be aligned to {align} bytes: {advice}"),
        );
    }
    let sentence = format!(
        "the message has {} bytes, expected {how_many} {name} of {size} bytes, aligned to {align}",
        bytes.len()
    );
    error(sys::EBADMSG, sentence)
}

#[inline]
fn count<T>(bytes: &[u8], only_one: bool) -> io::Result<usize> {
    let is_aligned = bytes.as_ptr() as usize & (align_of::<T>() - 1) == 0;
    let count = bytes.len().checked_div(size_of::<T>()).unwrap_or(1);
    if is_aligned && count * size_of::<T>() == bytes.len() && (count == 1 || !only_one) {
        return Ok(count);
    }
    Err(misfit::<T>(bytes, if only_one { "one" } else { "each" }))
}

/// The bytes of a message as one `T`, without a copy. Another size is `InvalidData`.
///
/// Messages are aligned to 16 bytes, or as the [type](crate::Options::typed) of the channel needs.
#[inline]
pub fn view<T: Plain>(bytes: &[u8]) -> io::Result<&T> {
    // SAFETY: size and alignment are checked, and any bytes are a valid T.
    count::<T>(bytes, true).map(|_| unsafe { &*bytes.as_ptr().cast() })
}

/// As [`view`], to fill a [`Claim`](crate::Claim).
#[inline]
pub fn view_mut<T: Plain>(bytes: &mut [u8]) -> io::Result<&mut T> {
    count::<T>(bytes, true)?;
    // SAFETY: as in view(); a T writes no uninitialised bytes.
    Ok(unsafe { &mut *bytes.as_mut_ptr().cast() })
}

/// As [`view`], for any number of values.
#[inline]
pub fn view_slice<T: Plain>(bytes: &[u8]) -> io::Result<&[T]> {
    let count = count::<T>(bytes, false)?;
    // SAFETY: as in view().
    Ok(unsafe { slice::from_raw_parts(bytes.as_ptr().cast(), count) })
}

/// As [`view_mut`], for any number of values.
#[inline]
pub fn view_slice_mut<T: Plain>(bytes: &mut [u8]) -> io::Result<&mut [T]> {
    let count = count::<T>(bytes, false)?;
    // SAFETY: as in view_mut().
    Ok(unsafe { slice::from_raw_parts_mut(bytes.as_mut_ptr().cast(), count) })
}
