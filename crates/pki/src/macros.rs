//! Macros for declaring and checking inputs.

/// Returns `EngineError::Invalid` with the formatted message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        match $condition {
            true => {}
            false => return Err(hyperion_vault_engine::EngineError::Invalid(format!($($message)+))),
        }
    };
}

/// Concatenates constant slices.
macro_rules! join {
    ($($part:expr),+ $(,)?) => {
        &const { crate::input::concat::<_, { 0 $(+ $part.len())+ }>(&[$($part),+]) }
    };
}

/// Declares a struct that implements [`Inputs`](crate::input::Inputs), so that the help, default, parser and stored form
/// of a field cannot disagree. A field is `/// HELP name: Type = "DEFAULT" => MODIFIERS`, where the optional modifiers
/// are functions of [`crate::input`].
macro_rules! inputs {
    (
        $(#[$meta:meta])*
        struct $name:ident {$(
            #[doc = $help:literal]
            $field:ident: $type:ty $(= $default:literal)? $(=> $($modifier:ident $(($argument:expr))?)+)?,
        )+}
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        pub(crate) struct $name {
            $(#[doc = $help] pub(crate) $field: $type,)+
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: crate::input::Input::from_default(concat!($($default)?)),)+ }
            }
        }

        impl crate::input::Inputs for $name {
            const FIELDS: &'static [hyperion_vault_engine::Field] = &[$({
                let field = crate::input::declare::<$type>(stringify!($field), $help);
                $(let field = field.with_default($default);)?
                $($(let field = crate::input::$modifier(field $(, $argument)?);)+)?
                field
            },)+];

            fn updated(
                mut self,
                fields: &hyperion_vault_engine::fields::Fields<'_>,
            ) -> Result<$name, hyperion_vault_engine::EngineError> {
                let mut declared = Self::FIELDS.iter();
                $(declared.next().map_or(Ok(()), |field| crate::input::update(&mut self.$field, field, fields))?;)+
                Ok(self)
            }
        }
    };
}
