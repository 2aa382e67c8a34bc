//! Compiles mimalloc without its large pages, and with a shorter delay before it returns freed memory.
//!
//! By default, mimalloc keeps buffers of 84 to 512 KiB in pages of 4 MiB. One live buffer keeps such a page resident, so
//! a member's memory would grow with each burst of large requests. Only a C macro turns that off, and
//! `libmimalloc-sys` has no feature for it. So this script compiles that package's source again. The linker meets this
//! copy first and takes all of it, so it needs nothing of the other.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

const LARGE_PAGES: &str = "MI_ENABLE_LARGE_PAGES";

/// With the default of a second, a burst of writes raises the peak by tens of megabytes. No macro sets this option.
/// `MIMALLOC_PURGE_DELAY` still overrides it.
const PURGE_DELAY: &str = "#include <mimalloc.h>
__attribute__((constructor(101))) static void set_purge_delay(void) {
    mi_option_set_default(mi_option_purge_delay, 100);
}
";

#[expect(clippy::disallowed_methods, reason = "a build script runs outside the member")]
fn main() -> Result<(), Box<dyn Error>> {
    let headers = PathBuf::from(env::var("DEP_MIMALLOC_INCLUDE_DIR")?);
    if !fs::read_to_string(headers.join("mimalloc/types.h"))?.contains(LARGE_PAGES) {
        return Err(format!("this mimalloc has no {LARGE_PAGES}; build with --locked").into());
    }
    let purge_delay = PathBuf::from(env::var("OUT_DIR")?).join("purge_delay.c");
    fs::write(&purge_delay, PURGE_DELAY)?;
    cc::Build::new()
        .file(purge_delay)
        .file(headers.join("../src/static.c"))
        .include(&headers)
        .define(LARGE_PAGES, "0")
        // Huge pages of the kernel raise the resident memory too.
        .define("MI_NO_THP", "1")
        // The settings of `libmimalloc-sys`.
        .define("MI_DEBUG", "0")
        .define("MI_BUILD_RELEASE", None)
        .define("NDEBUG", None)
        .flag_if_supported("-ftls-model=initial-exec")
        .flag_if_supported("-Wno-error=date-time")
        .link_lib_modifier("+whole-archive")
        .try_compile("mimalloc-small-pages")?;
    Ok(())
}
