require "rails"
require "rails/test_unit/railtie"
require "dotenv-rails"

class Application < Rails::Application
  config.eager_load = false
end
