//! A blocking connection to a PKCS#11 token: login, a session pool and reconnection.

use std::collections::HashMap;
use std::path::PathBuf;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Function, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::object::{Attribute, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, SessionState, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use parking_lot::{Mutex, RwLock};

use super::failure::{Failure, is_wrong_pin};

const WRONG_PIN: &str = "the token rejected VAULT_PKCS11_PIN; correct it and restart. The PIN is not tried again, \
    because that could lock the token";

pub(super) struct Token {
    module_path: PathBuf,
    label: String,
    pin: AuthPin,
    /// Calls hold the read lock. Reconnecting takes the write lock, because `C_Finalize` must not run during a call.
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// Stays loaded, because unloading is unsafe for modules that start threads.
    module: Option<Pkcs11>,
    connection: Option<Connection>,
    /// Counts connections, so that concurrent failures cause one reconnection.
    generation: u64,
    is_pin_rejected: bool,
}

struct Connection {
    module: Pkcs11,
    slot: Slot,
    /// The login lasts only while a session is open.
    _login: Mutex<Session>,
    idle: Mutex<Vec<Session>>,
    /// Key handles by label. Only keys that exist on the token are added.
    keys: Mutex<HashMap<String, ObjectHandle>>,
}

impl Token {
    pub(super) fn new(module_path: PathBuf, label: String, pin: &str) -> Token {
        Token { module_path, label, pin: AuthPin::from(pin), state: RwLock::default() }
    }

    /// Runs `operation` with a session and the key that has `key_label`. Reconnects once if the session was lost.
    pub(super) fn with_key<T>(
        &self,
        key_label: &str,
        operation: impl Fn(&Session, ObjectHandle) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut has_reconnected = false;
        loop {
            let state = self.state.read();
            let result = state.connection.as_ref().map(|connection| connection.run(key_label, &operation));
            match result {
                Some(Err(failure)) if failure.is_connection_lost() && !has_reconnected => {}
                Some(result) => return result,
                None if has_reconnected => return Err(Failure::NoToken(self.label.clone())),
                None => {}
            }
            let failed_generation = state.generation;
            drop(state);
            self.reconnect(failed_generation)?;
            has_reconnected = true;
        }
    }

    /// Reinitializes the module, which makes it discover tokens again.
    fn reconnect(&self, failed_generation: u64) -> Result<(), Failure> {
        let mut state = self.state.write();
        if state.is_pin_rejected {
            return Err(Failure::Setup(WRONG_PIN.to_owned()));
        }
        if state.generation != failed_generation && state.connection.is_some() {
            return Ok(());
        }
        if state.connection.take().is_some() {
            tracing::warn!(token = self.label, "PKCS#11 session lost; reconnecting");
        }
        let module = match state.module.clone() {
            Some(module) => {
                // This fails if the module is not initialized, which is the goal.
                let _ = module.clone().finalize();
                module
            }
            None => state.module.insert(Pkcs11::new(&self.module_path)?).clone(),
        };
        state.generation += 1;
        match self.connect(module) {
            Ok(connection) => state.connection = Some(connection),
            Err(Failure::Call(error)) if is_wrong_pin(&error) => {
                state.is_pin_rejected = true;
                return Err(Failure::Setup(WRONG_PIN.to_owned()));
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    fn connect(&self, module: Pkcs11) -> Result<Connection, Failure> {
        let initialized = module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK));
        ignoring(RvError::CryptokiAlreadyInitialized, initialized)?;
        let has_label =
            |slot: &Slot| module.get_token_info(*slot).is_ok_and(|info| info.label() == self.label);
        let slots: Vec<_> = module.get_slots_with_token()?.into_iter().filter(has_label).collect();
        let slot = match slots.as_slice() {
            [slot] => *slot,
            [] => return Err(Failure::NoToken(self.label.clone())),
            _ => return Err(Failure::Setup(format!("several tokens have the label {:?}", self.label))),
        };
        let login = open_session(&module, slot)?;
        ignoring(RvError::UserAlreadyLoggedIn, login.login(UserType::User, Some(&self.pin)))?;
        Ok(Connection {
            module,
            slot,
            _login: Mutex::new(login),
            idle: Mutex::default(),
            keys: Mutex::default(),
        })
    }
}

impl Connection {
    /// A session is closed after a failure, because it may have an unfinished operation.
    fn run<T>(
        &self,
        key_label: &str,
        operation: &impl Fn(&Session, ObjectHandle) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let idle = self.idle.lock().pop();
        let session = idle.map_or_else(|| open_session(&self.module, self.slot), Ok)?;
        let result = operation(&session, self.key(&session, key_label)?)?;
        self.idle.lock().push(session);
        Ok(result)
    }

    fn key(&self, session: &Session, label: &str) -> Result<ObjectHandle, Failure> {
        if let Some(key) = self.keys.lock().get(label) {
            return Ok(*key);
        }
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::Label(label.as_bytes().to_vec()),
        ];
        match session.find_objects(&template)?.as_slice() {
            [key] => Ok(*self.keys.lock().entry(label.to_owned()).or_insert(*key)),
            [] => Err(missing_key(session)?),
            _ => Err(Failure::Setup("several AES keys on the token have this label".to_owned())),
        }
    }
}

/// CloudHSM has no read-only sessions.
fn open_session(module: &Pkcs11, slot: Slot) -> Result<Session, Error> {
    module.open_ro_session(slot).or_else(|error| module.open_rw_session(slot).map_err(|_| error))
}

/// A session that was logged out finds no private keys, which must not be reported as a missing key.
fn missing_key(session: &Session) -> Result<Failure, Error> {
    Ok(match session.get_session_info()?.session_state() {
        SessionState::RoPublic | SessionState::RwPublic => {
            Error::Pkcs11(RvError::UserNotLoggedIn, Function::FindObjects).into()
        }
        _ => Failure::Setup("the token has no AES key with this label".to_owned()),
    })
}

fn ignoring(harmless: RvError, result: Result<(), Error>) -> Result<(), Error> {
    match result {
        Err(Error::Pkcs11(code, _)) if code == harmless => Ok(()),
        result => result,
    }
}
