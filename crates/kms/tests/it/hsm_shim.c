/* Makes SoftHSM treat AES-GCM IVs as other HSMs do. Compile with MODULE and one of:
 *   OVERWRITES  requires zeros and overwrites them, and has no read-only sessions (CloudHSM)
 *   APPENDS     requires an empty IV and appends its own to the output (Luna in FIPS mode)
 *   KEEPS_ZEROS requires zeros and encrypts with them, which is unsafe
 */
#include <dlfcn.h>
#include <string.h>
#include <sys/random.h>

typedef unsigned long ulong;
typedef unsigned char byte;
typedef struct { byte *iv; ulong iv_bytes, iv_bits; byte *aad; ulong aad_bytes, tag_bits; } Gcm;
typedef struct { ulong type; Gcm *parameter; ulong parameter_bytes; } Mechanism;
typedef struct {
    byte version[2];
    void *before_sessions[12];
    ulong (*open_session)(ulong, ulong, void *, void *, ulong *);
    void *before_encryption[16];
    ulong (*encrypt_init)(ulong, Mechanism *, ulong);
    ulong (*encrypt)(ulong, byte *, ulong, byte *, ulong *);
    void *rest[37];
} Functions;

enum { CKF_RW_SESSION = 2, CKR_FUNCTION_FAILED = 6, CKR_MECHANISM_PARAM_INVALID = 0x71 };

static Functions shim, *softhsm;
static _Thread_local byte generated[16];

static ulong open_session(ulong slot, ulong flags, void *context, void *notify, ulong *session) {
#ifdef OVERWRITES
    if (!(flags & CKF_RW_SESSION)) return CKR_FUNCTION_FAILED;
#endif
    return softhsm->open_session(slot, flags, context, notify, session);
}

static ulong encrypt_init(ulong session, Mechanism *mechanism, ulong key) {
    Gcm gcm = *mechanism->parameter;
    if (getrandom(generated, sizeof generated, 0) != sizeof generated) return CKR_FUNCTION_FAILED;
#ifdef APPENDS
    if (gcm.iv_bytes != 0) return CKR_MECHANISM_PARAM_INVALID;
    gcm.iv = generated;
    gcm.iv_bytes = sizeof generated;
#else
    static const byte zeros[12];
    if (gcm.iv_bytes != sizeof zeros || memcmp(gcm.iv, zeros, sizeof zeros)) return CKR_MECHANISM_PARAM_INVALID;
#endif
#ifdef OVERWRITES
    memcpy(gcm.iv, generated, gcm.iv_bytes);
#endif
    return softhsm->encrypt_init(session, &(Mechanism){mechanism->type, &gcm, sizeof gcm}, key);
}

static ulong encrypt(ulong session, byte *input, ulong input_bytes, byte *output, ulong *output_bytes) {
    ulong error = softhsm->encrypt(session, input, input_bytes, output, output_bytes);
#ifdef APPENDS
    if (!error && output) memcpy(output + *output_bytes, generated, sizeof generated);
    *output_bytes += sizeof generated;
#endif
    return error;
}

ulong C_GetFunctionList(Functions **functions) {
    ulong (*load)(Functions **) = dlsym(dlopen(MODULE, RTLD_NOW), "C_GetFunctionList");
    if (!load || load(&softhsm)) return CKR_FUNCTION_FAILED;
    shim = *softhsm;
    shim.open_session = open_session;
    shim.encrypt_init = encrypt_init;
    shim.encrypt = encrypt;
    *functions = &shim;
    return 0;
}
