//! Draws a QR code as a black-and-white PNG image.

use hyperion_vault_engine::EngineError;
use png::{BitDepth, Encoder, EncodingError};
use qrcode::{Color, QrCode};
use zeroize::Zeroizing;

const PIXELS_MAX: u16 = 2_048;
/// The white border that scanners need, in modules on each side.
const QUIET_ZONE: usize = 4;
/// Room for the chunks around the pixels, so that the buffer does not grow and leave a copy.
const OVERHEAD_BYTES: usize = 512;

fn qr_code(text: &str) -> Result<QrCode, EngineError> {
    QrCode::new(text)
        .map_err(|_| EngineError::invalid("the issuer and account_name are too long for a QR code"))
}

/// Returns the rows of a QR code, including its border. `true` is dark.
pub fn modules(text: &str) -> Result<Zeroizing<Vec<Vec<bool>>>, EngineError> {
    let code = qr_code(text)?;
    let side = code.width() + 2 * QUIET_ZONE;
    let mut rows = Zeroizing::new(vec![vec![false; side]; side]);
    for (row, colors) in rows.iter_mut().skip(QUIET_ZONE).zip(code.to_colors().chunks(code.width())) {
        for (module, color) in row.iter_mut().skip(QUIET_ZONE).zip(colors) {
            *module = *color == Color::Dark;
        }
    }
    Ok(rows)
}

/// Returns a PNG image of a QR code. `pixels` is the width and the height.
pub fn draw(text: &str, pixels: i64) -> Result<Zeroizing<Vec<u8>>, EngineError> {
    let code = qr_code(text)?;
    let width = code.width();
    let pixels =
        u16::try_from(pixels).ok().filter(|pixels| usize::from(*pixels) >= width && *pixels <= PIXELS_MAX);
    let pixels = pixels.ok_or_else(|| {
        EngineError::Invalid(format!("the qr_size value must be 0, or from {width} to {PIXELS_MAX}"))
    })?;
    let size = usize::from(pixels);
    let scale = (size / (width + 2 * QUIET_ZONE)).max(1);
    let margin = (size - width * scale) / 2;
    let module = |pixel: usize| Some(pixel.checked_sub(margin)? / scale).filter(|module| *module < width);
    let colors = code.into_colors();
    let is_dark =
        |x, y| module(x).zip(module(y)).is_some_and(|(x, y)| colors.get(y * width + x) == Some(&Color::Dark));
    let mut rows = Zeroizing::new(Vec::with_capacity(size * size.div_ceil(8)));
    for y in 0..size {
        let byte =
            |left: usize| (left..left + 8).fold(0_u8, |byte, x| (byte << 1) | u8::from(!is_dark(x, y)));
        rows.extend((0..size).step_by(8).map(byte));
    }
    encode(pixels.into(), &rows).map_err(|error| EngineError::Internal(error.to_string()))
}

/// `rows` has one bit for each pixel.
fn encode(pixels: u32, rows: &[u8]) -> Result<Zeroizing<Vec<u8>>, EncodingError> {
    let mut image = Zeroizing::new(Vec::with_capacity(rows.len() + OVERHEAD_BYTES));
    let mut encoder = Encoder::new(&mut *image, pixels, pixels);
    encoder.set_depth(BitDepth::One);
    let mut writer = encoder.write_header()?;
    writer.write_image_data(rows)?;
    writer.finish()?;
    Ok(image)
}
