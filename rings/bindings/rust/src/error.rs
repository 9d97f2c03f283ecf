// SPDX-License-Identifier: Apache-2.0
use crate::sys;
use std::ffi::{CStr, CString};
use std::io::{self, ErrorKind};
use std::os::raw::{c_char, c_int};
use std::{error, fmt};

/// The code and the sentence inside of an [`io::Error`] of this crate.
#[derive(Debug)]
pub struct Error {
    code: c_int,
    sentence: String,
}

impl Error {
    /// Looks into an error. `WouldBlock` has no details, so that it needs no allocation.
    pub fn of(error: &io::Error) -> Option<&Error> {
        error.get_ref()?.downcast_ref()
    }

    /// A positive number: an `errno`, or from 5000 a code of `shm/error.h`.
    pub fn code(&self) -> i32 {
        self.code
    }

    /// The name of the code, such as `EIDRM` or `PETAL_ETAKEN`.
    pub fn name(&self) -> String {
        // SAFETY: the result is a constant string.
        unsafe { text(sys::petal_error_name(self.code)) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.sentence)
    }
}

impl error::Error for Error {}

#[cold]
pub(crate) fn error(code: c_int, sentence: String) -> io::Error {
    let kind = match code {
        sys::ENODATA => ErrorKind::UnexpectedEof,
        sys::ETIME => ErrorKind::TimedOut,
        sys::EBADMSG | sys::EPROTOTYPE | sys::PETAL_ECORRUPT => ErrorKind::InvalidData,
        sys::PETAL_ETAKEN => ErrorKind::AddrInUse,
        _ if code > sys::PETAL_ECORRUPT => ErrorKind::Other,
        _ => io::Error::from_raw_os_error(code).kind(),
    };
    io::Error::new(kind, Error { code, sentence })
}

/// The error of the last call.
///
/// # Safety
/// `channel` is null, or an open channel that no other thread uses.
#[cold]
pub(crate) unsafe fn explain(channel: sys::Handle, err: c_int) -> io::Error {
    error(-err, text(sys::petal_channel_explain(channel, err)))
}

/// # Safety
/// `string` ends with a zero byte.
pub(crate) unsafe fn text(string: *const c_char) -> String {
    CStr::from_ptr(string).to_string_lossy().into_owned()
}

pub(crate) fn c_text(bytes: &[u8]) -> io::Result<CString> {
    CString::new(bytes)
        .map_err(|_| error(sys::EINVAL, "a name or a path contains a zero byte".into()))
}
